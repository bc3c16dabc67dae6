package cloud

import (
	"context"
	"encoding/xml"
	"net/http"
	"net/url"
	"strings"
)

// AWS is a client for the Amazon Web Services API.
type AWS struct {
	APIClient
	Region string
}

// domainSuffix returns the domain of the AWS API hosts in the region. China has a separate domain.
func (a AWS) domainSuffix() string {
	if strings.HasPrefix(a.Region, "cn-") {
		return "amazonaws.com.cn"
	}
	return "amazonaws.com"
}

// callEC2 calls an action of the EC2 API (Query, version 2016-11-15) and decodes the XML response.
func (a AWS) callEC2(ctx context.Context, action string, params url.Values, into any) error {
	params.Set("Action", action)
	params.Set("Version", "2016-11-15")
	return a.callXML(ctx, "ec2", action, "https://ec2."+a.Region+"."+a.domainSuffix(), a.Region, request{Method: "POST", Path: "/",
		Header: map[string]string{"Content-Type": "application/x-www-form-urlencoded; charset=utf-8"},
		Body:   []byte(params.Encode())}, into)
}

// callRoute53 calls an action of the Route 53 API (REST, version 2013-04-01). path is relative to
// the version prefix. A body is sent as XML.
func (a AWS) callRoute53(ctx context.Context, action, method, path string, query url.Values, body, into any) error {
	// Route 53 has one global API endpoint. China and GovCloud have separate ones.
	signingRegion, at := "us-east-1", "route53."+a.domainSuffix()
	switch {
	case strings.HasPrefix(a.Region, "cn-"):
		signingRegion = "cn-northwest-1"
	case strings.HasPrefix(a.Region, "us-gov-"):
		signingRegion, at = "us-gov-west-1", "route53.us-gov.amazonaws.com"
	}

	r := request{Method: method, Path: "/2013-04-01/" + path, Query: encodeQuery(query)}
	if body != nil {
		text, err := xml.Marshal(body)
		if err != nil {
			return err
		}
		r.Body, r.Header = append([]byte(xml.Header), text...), map[string]string{"Content-Type": "application/xml"}
	}
	return a.callXML(ctx, "route53", action, "https://"+at, signingRegion, r, into)
}

func (a AWS) callXML(ctx context.Context, service, action, defaultURL, region string, r request, into any) error {
	return a.do(ctx, apiCall{action: service + ":" + action, defaultURL: defaultURL, request: r, parseError: parseAWSError, decode: xml.Unmarshal,
		sign: func(r request, k Keys) http.Header { return signAWSV4(r, k, region, service, a.now()).Header }}, into)
}

// parseAWSError parses the AWS error formats: EC2's Response with Errors, the ErrorResponse of the
// other services, and Route 53's special format for InvalidChangeBatch.
func parseAWSError(answer []byte) (apiError, bool) {
	type errorEntry struct{ Code, Message string }
	var e struct {
		XMLName  xml.Name
		Error    errorEntry
		Errors   []errorEntry `xml:"Errors>Error"`
		Messages []string     `xml:"Messages>Message"`
	}

	if xml.Unmarshal(answer, &e) != nil {
		return apiError{Vendor: "AWS"}, false
	}
	f := apiError{Vendor: "AWS", Code: e.Error.Code, Message: e.Error.Message}
	if len(e.Errors) > 0 {
		f.Code, f.Message = e.Errors[0].Code, e.Errors[0].Message
	}
	if e.XMLName.Local == "InvalidChangeBatch" {
		f.Code, f.Message = e.XMLName.Local, strings.Join(e.Messages, "; ")
	}
	return f, f.Code != ""
}
