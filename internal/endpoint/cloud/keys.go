package cloud

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/platform/httpclient"
)

// A CredentialsProvider provides the currently valid API credentials.
type CredentialsProvider interface {
	AccessKeys(ctx context.Context) (Keys, error)
}

// Keys are the credentials that authenticate a caller to a vendor's API.
type Keys struct {
	ID     string
	Secret string
	Token  string // session token of temporary keys; empty for permanent keys
}

// AccessKeys implements CredentialsProvider for static credentials, such as those from a file.
func (k Keys) AccessKeys(context.Context) (Keys, error) { return k, nil }

// ParseAccessKeys parses a credentials file, which contains ID:SECRET on one line. Errors never include
// the file's content.
func ParseAccessKeys(text string) (Keys, error) {
	id, secret, ok := strings.Cut(strings.TrimSpace(text), ":")
	id, secret = strings.TrimSpace(id), strings.TrimSpace(secret)
	if !ok || id == "" || secret == "" || strings.ContainsAny(id+secret, " \t") {
		return Keys{}, errors.New("the credentials file must contain ID:SECRET on one line")
	}
	return Keys{ID: id, Secret: secret}, nil
}

// InstanceRole is a CredentialsProvider that fetches the credentials of this instance's role from the vendor's
// metadata service. It caches them until shortly before they expire.
type InstanceRole struct {
	Vendor string
	// URL overrides DefaultURL if it is not empty.
	URL string
	// DefaultURL is the URL of the metadata service. RolesPath is the path that lists the roles.
	DefaultURL, RolesPath string
	// TokenPath is the path that issues a session token. TokenTTLHeader is the header that sets the
	// token's lifetime in that request. TokenHeader is the header that carries the token in later
	// requests. All three are empty if the service needs no token.
	TokenPath, TokenTTLHeader, TokenHeader string
	WallClock                              func() time.Time

	mu     sync.Mutex
	keys   Keys
	expiry time.Time
}

// NewEC2Role returns the credentials provider for the role of an AWS instance. It uses version 2 of
// the metadata service.
func NewEC2Role() *InstanceRole {
	return &InstanceRole{Vendor: "AWS", DefaultURL: "http://169.254.169.254", RolesPath: "/latest/meta-data/iam/security-credentials/",
		TokenPath: "/latest/api/token", TokenTTLHeader: "X-aws-ec2-metadata-token-ttl-seconds", TokenHeader: "X-aws-ec2-metadata-token"}
}

// NewECSRole returns the credentials provider for the role of an Alibaba Cloud instance. It uses
// the hardened mode of the metadata service, which requires a session token.
func NewECSRole() *InstanceRole {
	return &InstanceRole{Vendor: "Alibaba Cloud", DefaultURL: "http://100.100.100.200",
		RolesPath: "/latest/meta-data/ram/security-credentials/",
		TokenPath: "/latest/api/token", TokenTTLHeader: "X-aliyun-ecs-metadata-token-ttl-seconds", TokenHeader: "X-aliyun-ecs-metadata-token"}
}

// NewCVMRole returns the credentials provider for the role of a Tencent Cloud instance.
func NewCVMRole() *InstanceRole {
	return &InstanceRole{Vendor: "Tencent Cloud", DefaultURL: "http://metadata.tencentyun.com",
		RolesPath: "/latest/meta-data/cam/security-credentials/"}
}

// expiryMargin is a safety margin for request latency and clock skew. Cached credentials are
// fetched again this long before they expire.
const expiryMargin = 2 * time.Minute

// AccessKeys implements CredentialsProvider.
func (i *InstanceRole) AccessKeys(ctx context.Context) (Keys, error) {
	now := APIClient{WallClock: i.WallClock}.now()
	i.mu.Lock()
	defer i.mu.Unlock()
	if now.Before(i.expiry.Add(-expiryMargin)) {
		return i.keys, nil
	}
	keys, ends, err := i.fetchKeys(ctx)
	if err != nil {
		return Keys{}, fmt.Errorf("get the credentials of this instance's role from the %s metadata service: %w", i.Vendor, err)
	}
	i.keys, i.expiry = keys, ends
	return keys, nil
}

func (i *InstanceRole) fetchKeys(ctx context.Context) (Keys, time.Time, error) {
	none := time.Time{}
	header := http.Header{}
	if i.TokenPath != "" {
		token, err := i.requestMetadata(ctx, http.MethodPut, i.TokenPath, http.Header{http.CanonicalHeaderKey(i.TokenTTLHeader): {"300"}})
		if err != nil {
			return Keys{}, none, err
		}
		header.Set(i.TokenHeader, string(token))
	}

	role, err := i.requestMetadata(ctx, http.MethodGet, i.RolesPath, header)
	name, _, _ := strings.Cut(strings.TrimSpace(string(role)), "\n")
	var status *httpclient.StatusError
	switch {
	case errors.As(err, &status) && status.Status == http.StatusNotFound, err == nil && name == "":
		return Keys{}, none, errors.New("no role is attached to this instance; attach one, or configure a credentials file")
	case err != nil:
		return Keys{}, none, err
	}

	answer, err := i.requestMetadata(ctx, http.MethodGet, i.RolesPath+name, header)
	if err != nil {
		return Keys{}, none, err
	}

	// AWS, Alibaba Cloud and Tencent Cloud use different JSON names for the same credential fields.
	var got struct {
		Code                                          string
		AccessKeyID                                   string `json:"AccessKeyId"`
		SecretAccessKey, AccessKeySecret, TmpSecretID string
		TmpSecretKey, Token, SecurityToken            string
		Expiration                                    time.Time
		ExpiredTime                                   int64
	}

	// The error must include neither the decoder's error nor the response, because both may contain
	// a secret.
	if json.Unmarshal(answer, &got) != nil {
		return Keys{}, none, errors.New("the metadata service's response for the instance role has an unexpected format")
	}
	keys := Keys{ID: got.AccessKeyID + got.TmpSecretID,
		Secret: got.SecretAccessKey + got.AccessKeySecret + got.TmpSecretKey, Token: got.Token + got.SecurityToken}
	if got.ExpiredTime != 0 {
		got.Expiration = time.Unix(got.ExpiredTime, 0)
	}
	if got.Code != "Success" || keys.ID == "" || keys.Secret == "" || keys.Token == "" {
		return Keys{}, none, fmt.Errorf("no credentials returned for the role %s (%.40q)", name, got.Code)
	}
	return keys, got.Expiration, nil
}

func (i *InstanceRole) requestMetadata(ctx context.Context, method, path string, header http.Header) ([]byte, error) {
	base, _ := APIClient{URL: i.URL}.baseURL(i.DefaultURL)
	return httpclient.Client{NoProxy: true}.Do(ctx, httpclient.Request{Method: method, URL: base + path, Header: header})
}
