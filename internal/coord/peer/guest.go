package peer

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"
)

// JoinServerName is the TLS server name that a joining host, which has no certificate yet, uses to
// connect to a node. It cannot collide with a node name, because node names contain no dots.
const JoinServerName = "guest.baton"

const joinPathPrefix = "/guest/"

// serverTLSConfig returns the TLS configuration for incoming connections. While a new host is
// invited to join the cluster, joining hosts get a separate configuration that requires no client
// certificate. authenticateCaller prevents joining hosts from calling the handlers that are meant
// for cluster nodes.
func (l *Link) serverTLSConfig() *tls.Config {
	conf := l.opts.Server.Clone()
	conf.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		switch {
		case hello.ServerName == renewalServerName:
			return l.opts.RenewalServerTLS, nil
		case hello.ServerName != JoinServerName || l.opts.JoinTLS == nil:
			return nil, nil // use the default TLS configuration
		case l.opts.IsJoinExpected(hello.Context()):
			return l.opts.JoinTLS, nil
		}
		unexpected := l.opts.JoinTLS.Clone()
		unexpected.ClientAuth, unexpected.ClientCAs = conf.ClientAuth, conf.ClientCAs
		return unexpected, nil
	}
	return conf
}

// HandleJoiningHost registers a handler that joining hosts, which have no node certificate yet, can call.
// The handler must authenticate the caller from the request body. HandleJoiningHost must be called before
// Serve.
func (l *Link) HandleJoiningHost(path string, h func(ctx context.Context, from string, question []byte) (any, error)) {
	l.mux.HandleFunc("POST "+joinPathPrefix+path, func(w http.ResponseWriter, r *http.Request) {
		if r.TLS == nil || r.TLS.ServerName != JoinServerName {
			http.NotFound(w, r)
			return
		}
		control := http.NewResponseController(w)
		_ = control.SetReadDeadline(time.Now().Add(defaultCallTimeout))
		question, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBodyBytes))
		_ = control.SetReadDeadline(time.Time{})
		if err != nil {
			http.Error(w, fmt.Sprintf("read the request body: %v", err), http.StatusBadRequest)
			return
		}

		answer, err := h(r.Context(), r.RemoteAddr, question)
		var b []byte
		if err == nil {
			b, err = json.Marshal(answer)
		}
		if err != nil {
			status := http.StatusUnprocessableEntity
			if errors.Is(err, ErrRetryLater) {
				status = http.StatusServiceUnavailable
			}
			l.opts.Log.Warn("rejected a request from a host that has not joined the cluster", "from", r.RemoteAddr, "path", path, "err", err)
			http.Error(w, err.Error(), status)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(b) // a write error can be ignored, because the client detects it
	})
}

// CallAsJoiningHost sends a request to a node from a host that has no client certificate yet. conf
// must use JoinServerName as the server name. An error from the node's handler is returned as a
// RemoteError.
func CallAsJoiningHost(ctx context.Context, addr netip.AddrPort, conf *tls.Config, path string, request, answer any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+JoinServerName+joinPathPrefix+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	dialer := &net.Dialer{Timeout: dialTimeout}
	client := http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dialer.DialContext(ctx, "tcp", addr.String())
		},
		TLSClientConfig: conf, TLSHandshakeTimeout: dialTimeout, DisableKeepAlives: true,
	}}

	response, err := client.Do(r)
	if err != nil {
		return fmt.Errorf("call %s: %w", addr, wrapCertRequiredError(unwrapHTTPError(err)))
	}
	defer response.Body.Close()
	b, err := io.ReadAll(io.LimitReader(response.Body, maxBodyBytes+1))
	switch {
	case err != nil:
		return fmt.Errorf("call %s: %w", addr, wrapCertRequiredError(err))
	case response.StatusCode == http.StatusUnprocessableEntity:
		return RemoteError{Reason: strings.TrimSpace(string(b))}
	case response.StatusCode == http.StatusServiceUnavailable:
		return fmt.Errorf("call %s: %w: %s", addr, ErrRetryLater, strings.TrimSpace(string(b)))
	case response.StatusCode != http.StatusOK:
		return fmt.Errorf("call %s: %s: %s", addr, response.Status, strings.TrimSpace(string(b)))
	}
	if err := json.Unmarshal(b, answer); err != nil {
		return fmt.Errorf("call %s: decode the response: %w", addr, err)
	}
	return nil
}

// ErrRetryLater tells the caller to send its request again. A handler wraps this error if it can
// neither accept nor reject the request at the moment.
var ErrRetryLater = errors.New("the agent is temporarily unavailable, retry in a moment")

// ErrNoOpenInvitation means that the cluster does not expect any host to join.
var ErrNoOpenInvitation = errors.New("the cluster has no open invitation")

// wrapCertRequiredError wraps the TLS alert "certificate required" in ErrNoOpenInvitation. It
// returns other errors unchanged.
func wrapCertRequiredError(err error) error {
	if alert, is := errors.AsType[tls.AlertError](err); is && uint8(alert) == alertCertificateRequired ||
		err != nil && strings.Contains(err.Error(), "certificate required") {
		return fmt.Errorf("%w: the invitation has expired, or the node has already joined (%w)", ErrNoOpenInvitation, err)
	}
	return err
}

// alertCertificateRequired is the code of the TLS alert certificate_required (RFC 8446).
const alertCertificateRequired = 116
