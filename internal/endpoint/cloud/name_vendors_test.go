package cloud_test

import (
	"encoding/json"
	"encoding/xml"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/endpoint/cloud"
	"github.com/baton-db/baton/internal/endpoint/cloud/cloudtest"
)

const (
	zoneName   = "shop.example.org"
	zoneID     = "Z0123456789ABC"
	testSecret = cloudtest.Secret
)

// dnsVendor describes the fake API of one of the four DNS vendors. It follows the vendor's
// documentation.
type dnsVendor struct {
	start func(t *testing.T, s *fakeZone) *cloudtest.Server
	open  func(url, id, secret string) cloud.HostedZone
	// hasAtomicUpdate is true if the vendor rejects a change when the epoch record has changed
	// since it was read.
	hasAtomicUpdate bool
	// The vendor's documented error responses.
	throttled, denied, serverError cloudtest.Response
	readAction, writeAction        string // the names of the API actions
}

func zoneAPIClient(url, id, secret string) cloud.APIClient {
	return cloud.APIClient{URL: url, Keys: cloud.Keys{ID: id, Secret: secret, Token: ""}}
}

func dnsVendors() map[string]dnsVendor {
	return map[string]dnsVendor{"route53": fakeRoute53(), "cloudflare": fakeCloudflare(), "alidns": fakeAliDNS(), "dnspod": fakeDNSPod()}
}

// fakeRoute53 returns a fake of https://docs.aws.amazon.com/Route53/latest/APIReference.
func fakeRoute53() dnsVendor {
	fault := func(status int, code, message string) cloudtest.Response {
		return cloudtest.Response{Status: status, Body: `<?xml version="1.0"?><ErrorResponse xmlns="https://route53.amazonaws.com/doc/2013-04-01/"><Error><Type>Sender</Type><Code>` +
			code + `</Code><Message>` + html.EscapeString(message) +
			`</Message></Error><RequestId>7eb28fd5</RequestId></ErrorResponse>`}
	}

	return dnsVendor{
		hasAtomicUpdate: true, readAction: "ListResourceRecordSets", writeAction: "ChangeResourceRecordSets",
		throttled:   fault(400, "Throttling", "Rate exceeded"),
		denied:      fault(403, "AccessDenied", "User: arn:aws:iam::1:user/baton is not authorized to perform: route53:ChangeResourceRecordSets"),
		serverError: cloudtest.Response{Status: 503, Body: "<html>Service Unavailable</html>"},
		open: func(url, id, secret string) cloud.HostedZone {
			return &cloud.Route53{AWS: cloud.AWS{APIClient: zoneAPIClient(url, id, secret), Region: "eu-central-1"}, Zone: zoneID}
		},
		start: func(t *testing.T, s *fakeZone) *cloudtest.Server {
			return cloudtest.Start(t, cloudtest.Vendor{
				VerifySignature: cloudtest.AWSVerifier("route53", "us-east-1"),
				Reject: func(reason error) cloudtest.Response {
					return fault(403, "SignatureDoesNotMatch",
						"The request signature we calculated does not match the signature you provided: "+reason.Error())
				},
				Action: func(r *http.Request, _ []byte) string {
					if r.Method == http.MethodGet {
						return "ListResourceRecordSets"
					}
					return "ChangeResourceRecordSets"
				},
				Respond: func(r *http.Request, body []byte) cloudtest.Response {
					switch {
					case r.URL.Path != "/2013-04-01/hostedzone/"+zoneID+"/rrset":
						return fault(404, "NoSuchHostedZone", "No hosted zone found with ID: "+r.URL.Path)
					case r.Method == http.MethodGet:
						return cloudtest.Response{Body: route53ListResponse(s, r.URL.Query().Get("name"))}
					}
					s.countWrite()
					if reason := applyRoute53Batch(s, body); reason != "" {
						return fault(400, "InvalidChangeBatch", "["+reason+"]")
					}
					return cloudtest.Response{Body: `<?xml version="1.0"?><ChangeResourceRecordSetsResponse xmlns="https://route53.amazonaws.com/doc/2013-04-01/"><ChangeInfo><Id>/change/C2682N5HXP0BZ4</Id><Status>PENDING</Status></ChangeInfo></ChangeResourceRecordSetsResponse>`}
				},
			})
		},
	}
}

// route53RecordSetXML returns the inner XML of a record set.
func route53RecordSetXML(entries []zoneEntry) string {
	e := entries[0]
	text := "<Name>" + e.name + ".</Name><Type>" + e.kind + "</Type>"
	if e.line != "" {
		text += "<SetIdentifier>" + e.line + "</SetIdentifier><Weight>10</Weight>"
	}
	if e.value == "" {
		return text + "<AliasTarget><HostedZoneId>Z2</HostedZoneId><DNSName>lb.example.com.</DNSName><EvaluateTargetHealth>false</EvaluateTargetHealth></AliasTarget>"
	}
	text += "<TTL>" + strconv.Itoa(e.ttl) + "</TTL><ResourceRecords>"
	for _, e := range entries {
		value := e.value
		if e.kind == "TXT" {
			value = `"` + value + `"`
		}
		text += "<ResourceRecord><Value>" + html.EscapeString(value) + "</Value></ResourceRecord>"
	}
	return text + "</ResourceRecords>"
}

func route53RecordSets(s *fakeZone) map[string][]zoneEntry {
	sets := map[string][]zoneEntry{}
	for _, e := range s.entries {
		key := e.name + " " + e.kind + " " + e.line
		sets[key] = append(sets[key], e)
	}
	return sets
}

// route53SortKey returns the name with its labels reversed, by which Route 53 sorts record sets.
func route53SortKey(name string) string {
	labels := strings.Split(name, ".")
	slices.Reverse(labels)
	return strings.Join(labels, ".") + "."
}

func route53ListResponse(s *fakeZone, from string) string {
	text := `<?xml version="1.0" encoding="UTF-8"?>` + "\n" +
		`<ListResourceRecordSetsResponse xmlns="https://route53.amazonaws.com/doc/2013-04-01/"><ResourceRecordSets>`
	sets, listed := route53RecordSets(s), 0
	sorted := slices.SortedStableFunc(slices.Values(s.entries), func(a, b zoneEntry) int {
		return strings.Compare(route53SortKey(a.name), route53SortKey(b.name))
	})
	for _, e := range sorted {
		key := e.name + " " + e.kind + " " + e.line
		set, ok := sets[key]
		if !ok || route53SortKey(e.name) < route53SortKey(from) {
			continue
		}
		if listed++; listed > 100 {
			return text + "</ResourceRecordSets><IsTruncated>true</IsTruncated><NextRecordName>" + e.name + ".</NextRecordName><NextRecordType>" +
				e.kind + "</NextRecordType><MaxItems>100</MaxItems></ListResourceRecordSetsResponse>"
		}
		text += "<ResourceRecordSet>" + route53RecordSetXML(set) + "</ResourceRecordSet>"
		delete(sets, key)
	}
	return text + "</ResourceRecordSets><IsTruncated>false</IsTruncated><MaxItems>100</MaxItems></ListResourceRecordSetsResponse>"
}

// applyRoute53Batch applies a change batch atomically. It returns the reason for a rejection, or
// "".
func applyRoute53Batch(s *fakeZone, body []byte) (reason string) {
	var batch struct {
		XMLName xml.Name `xml:"https://route53.amazonaws.com/doc/2013-04-01/ ChangeResourceRecordSetsRequest"`
		Changes []struct {
			Action string
			Set    struct {
				Inner         string `xml:",innerxml"`
				Name, Type    string
				SetIdentifier string
				TTL           int
				Values        []string `xml:"ResourceRecords>ResourceRecord>Value"`
			} `xml:"ResourceRecordSet"`
		} `xml:"ChangeBatch>Changes>Change"`
	}

	if err := xml.Unmarshal(body, &batch); err != nil {
		return err.Error()
	}
	work := fakeZone{entries: slices.Clone(s.entries), lastID: s.lastID}
	for _, c := range batch.Changes {
		name := strings.TrimSuffix(c.Set.Name, ".")
		there := route53RecordSets(&work)[name+" "+c.Set.Type+" "+c.Set.SetIdentifier]
		shown := fmt.Sprintf("resource record set [name='%s', type='%s'] but ", c.Set.Name, c.Set.Type)
		switch {
		case c.Action == "DELETE" && there == nil:
			return "Tried to delete " + shown + "it was not found"
		case c.Action == "DELETE" && route53RecordSetXML(there) != c.Set.Inner:
			return "Tried to delete " + shown + "the values provided do not match the current values"
		case c.Action == "CREATE" && there != nil:
			return "Tried to create " + shown + "it already exists"
		}

		for _, e := range there {
			_ = work.remove(e.id)
		}
		if c.Action == "DELETE" {
			continue
		}
		for _, e := range work.entriesNamed(name) {
			if e.kind == "CNAME" || c.Set.Type == "CNAME" || e.kind == c.Set.Type {
				return "RRSet of type " + c.Set.Type + " with DNS name " + c.Set.Name +
					" is not permitted because a conflicting RRSet exists"
			}
		}

		for _, v := range c.Set.Values {
			_, _ = work.add(zoneEntry{name: name, kind: c.Set.Type, value: strings.Trim(v, `"`), ttl: c.Set.TTL})
		}
	}

	s.entries, s.lastID = work.entries, work.lastID
	return ""
}

// fakeCloudflare returns a fake of https://developers.cloudflare.com/api/resources/dns.
func fakeCloudflare() dnsVendor {
	fault := func(status, code int, message string) cloudtest.Response {
		return cloudtest.Response{Status: status, Body: fmt.Sprintf(
			`{"success":false,"errors":[{"code":%d,"message":%q}],"messages":[],"result":null}`, code, message)}
	}
	throttled := fault(429, 10429, "Rate limited. Please wait and consider throttling your request speed")
	throttled.Header = http.Header{"Retry-After": {"3"}}
	return dnsVendor{
		hasAtomicUpdate: true, readAction: "GET", writeAction: "POST", throttled: throttled,
		denied:      cloudtest.Response{Status: 403, Body: `{"success":false,"errors":[{"code":10000,"message":"Authentication error"}]}`},
		serverError: fault(502, 0, "bad gateway"),
		open: func(url, _, secret string) cloud.HostedZone {
			a := zoneAPIClient(url, "", "")
			a.Keys = cloud.Keys{Token: secret}
			return &cloud.CloudflareZone{Cloudflare: cloud.Cloudflare{APIClient: a}, Zone: zoneID}
		},
		start: func(t *testing.T, s *fakeZone) *cloudtest.Server {
			return cloudtest.Start(t, cloudtest.Vendor{
				Action: func(r *http.Request, _ []byte) string { return r.Method },
				VerifySignature: func(_ *cloudtest.Server, r *http.Request, _ []byte) error {
					if r.Header.Get("Authorization") != "Bearer "+testSecret {
						return errRecordNotFound
					}
					return nil
				},
				Reject: func(reason error) cloudtest.Response {
					return fault(403, 9109, "Invalid access token ("+reason.Error()+")")
				},
				Respond: func(r *http.Request, body []byte) cloudtest.Response {
					path, ok := strings.CutPrefix(r.URL.Path, "/client/v4/zones/"+zoneID+"/dns_records")
					switch {
					case !ok:
						return fault(404, 7003, "Could not route to "+r.URL.Path+", perhaps your object identifier is invalid?")
					case r.Method == http.MethodGet:
						return cloudflareListResponse(s, r.URL.Query())
					case path != "/batch":
						return fault(405, 10000, "method not allowed")
					}
					s.countWrite()
					if code, reason := applyCloudflareBatch(s, body); code != 0 {
						return fault(400, code, reason)
					}
					return cloudtest.Response{Body: `{"success":true,"errors":[],"messages":[],"result":{}}`}
				},
			})
		},
	}
}

type cloudflareEntry struct {
	ID      string `json:"id"`
	Type    string `json:"type"`
	Name    string `json:"name"`
	Content string `json:"content"`
	TTL     int    `json:"ttl"`
	Proxied bool   `json:"proxied"`
}

func cloudflareListResponse(s *fakeZone, query url.Values) cloudtest.Response {
	all := []cloudflareEntry{}
	for _, e := range s.entries {
		if query.Has("name.exact") && e.name != query.Get("name.exact") || !strings.HasSuffix(e.name, query.Get("name.endswith")) ||
			strconv.Itoa(len(all)) == query.Get("per_page") {
			continue
		}
		c := cloudflareEntry{e.id, e.kind, e.name, e.value, e.ttl, e.proxied}
		if e.kind == "TXT" {
			c.Content = `"` + e.value + `"`
		}
		all = append(all, c)
	}
	text, _ := json.Marshal(map[string]any{"success": true, "errors": []string{}, "result": all})
	return cloudtest.Response{Body: string(text)}
}

func applyCloudflareBatch(s *fakeZone, body []byte) (code int, reason string) {
	var batch struct{ Deletes, Patches, Puts, Posts []cloudflareEntry }
	if err := json.Unmarshal(body, &batch); err != nil {
		return 9207, err.Error()
	}
	work := fakeZone{entries: slices.Clone(s.entries), lastID: s.lastID}
	for _, d := range batch.Deletes {
		if work.remove(d.ID) != nil {
			return 81044, "Record does not exist."
		}
	}

	for i, c := range append(batch.Patches, batch.Posts...) {
		e := zoneEntry{id: c.ID, name: c.Name, kind: c.Type, value: strings.Trim(c.Content, `"`), ttl: c.TTL, proxied: c.Proxied}
		if c.TTL < 30 {
			return 9021, "Invalid TTL. Must be between 60 and 86400 seconds, or 1 for Automatic."
		}
		if i < len(batch.Patches) {
			if work.update(e) == errRecordNotFound {
				return 81044, "Record does not exist."
			}
			continue
		}

		if slices.ContainsFunc(work.entriesNamed(e.name), func(x zoneEntry) bool { return x.kind == "CNAME" }) {
			return 81053, "An A, AAAA, or CNAME record with that host already exists."
		}
		if _, err := work.add(e); err != nil {
			return 81058, "An identical record already exists."
		}
	}

	s.entries, s.lastID = work.entries, work.lastID
	return 0, ""
}

// applyRecordChange adds, updates or removes a single record, as AliDNS and DNSPod do.
func applyRecordChange(s *fakeZone, action, id string, e zoneEntry) (newID string, err error) {
	s.countWrite()
	if e.kind != "CNAME" && action != "remove" &&
		slices.ContainsFunc(s.entriesNamed(e.name), func(x zoneEntry) bool { return x.kind == "CNAME" && x.id != id }) {
		return "", errRecordExists
	}
	switch action {
	case "add":
		return s.add(e)
	case "update":
		e.id = id
		return id, s.update(e)
	}
	return id, s.remove(id)
}

func fullName(label string) string {
	if label == "@" {
		return zoneName
	}
	return label + "." + zoneName
}

func shortName(name string) string { return strings.TrimSuffix(name, "."+zoneName) }

// fakeAliDNS returns a fake of
// https://www.alibabacloud.com/help/en/dns/api-alidns-2015-01-09-overview.
func fakeAliDNS() dnsVendor {
	fault := func(status int, code, message string) cloudtest.Response {
		return cloudtest.Response{Status: status, Body: fmt.Sprintf(
			`{"RequestId":"0B7A","HostId":"alidns.aliyuncs.com","Code":%q,"Message":%q,"Recommend":"https://api.aliyun.com/troubleshoot"}`, code, message)}
	}
	return dnsVendor{
		readAction: "DescribeSubDomainRecords", writeAction: "UpdateDomainRecord",
		throttled: fault(400, "Throttling.User", "Request was denied due to user flow control."),
		denied: cloudtest.Response{Status: 403, Body: `{"RequestId":"0B7A","Code":"Forbidden.RAM","Message":"User not authorized to operate on the specified resource, or this API doesn't support RAM.",
			"AccessDeniedDetail":{"AuthAction":"alidns:UpdateDomainRecord","AuthPrincipalType":"SubUser","PolicyType":"AccountLevelIdentityBasedPolicy"}}`},
		serverError: fault(503, "ServiceUnavailable", "The request has failed due to a temporary failure of the server."),
		open: func(url, id, secret string) cloud.HostedZone {
			return &cloud.AliDNS{Aliyun: cloud.Aliyun{APIClient: zoneAPIClient(url, id, secret), Region: "cn-hangzhou"},
				Zone: zoneName}
		},
		start: func(t *testing.T, s *fakeZone) *cloudtest.Server {
			return cloudtest.Start(t, cloudtest.Vendor{
				Action:          func(r *http.Request, _ []byte) string { return r.Header.Get("X-Acs-Action") },
				VerifySignature: cloudtest.VerifyAliyun,
				Reject: func(reason error) cloudtest.Response {
					return fault(400, "SignatureDoesNotMatch", "Specified signature does not match our calculation: "+reason.Error())
				},
				Respond: func(r *http.Request, _ []byte) cloudtest.Response {
					q := r.URL.Query()
					if r.Header.Get("X-Acs-Version") != "2015-01-09" {
						return fault(404, "InvalidAction.NotFound", "Specified api is not found, please check your url and method.")
					}
					action := map[string]string{"AddDomainRecord": "add", "UpdateDomainRecord": "update",
						"DeleteDomainRecord": "remove"}[r.Header.Get("X-Acs-Action")]
					if action == "" {
						return alidnsListResponse(s, q.Get("SubDomain"))
					}
					ttl, _ := strconv.Atoi(q.Get("TTL"))
					id, err := applyRecordChange(s, action, q.Get("RecordId"),
						zoneEntry{name: fullName(q.Get("RR")), kind: q.Get("Type"), value: q.Get("Value"), ttl: ttl})
					switch err {
					case errRecordExists:
						return fault(400, "DomainRecordDuplicate", "The DNS record already exists.")
					case errRecordNotFound:
						return fault(400, "DomainRecordNotBelongToUser", "The domain name record does not belong to the user.")
					}
					return cloudtest.Response{Body: fmt.Sprintf(`{"RequestId":"0B7A","RecordId":%q}`, id)}
				},
			})
		},
	}
}

func alidnsListResponse(s *fakeZone, name string) cloudtest.Response {
	type record struct {
		RR, Status, Value, RecordId, Type, DomainName, Line string
		Locked                                              bool
		TTL                                                 int
	}

	all := []record{}
	for _, e := range s.entriesNamed(name) {
		r := record{RR: shortName(e.name), Status: "ENABLE", Value: e.value, RecordId: e.id, Type: e.kind,
			DomainName: zoneName, Line: "default", TTL: e.ttl}
		if e.line != "" {
			r.Line = e.line
		}
		if e.disabled {
			r.Status = "DISABLE"
		}
		all = append(all, r)
	}

	text, _ := json.Marshal(map[string]any{"TotalCount": len(all), "PageNumber": 1, "PageSize": 100, "RequestId": "0B7A",
		"DomainRecords": map[string]any{"Record": all}})
	return cloudtest.Response{Body: string(text)}
}

// fakeDNSPod returns a fake of https://cloud.tencent.com/document/api/1427/56193. New records
// appear in its record list only after they are indexed.
func fakeDNSPod() dnsVendor {
	fault := func(code, message string) cloudtest.Response {
		return cloudtest.Response{Body: fmt.Sprintf(`{"Response":{"Error":{"Code":%q,"Message":%q},"RequestId":"1c2d"}}`, code,
			message)}
	}
	return dnsVendor{
		readAction: "DescribeRecordList", writeAction: "ModifyRecord",
		throttled: fault("RequestLimitExceeded", "您当前每秒请求 `21` 次，超过了每秒频率上限 `20` 次，请稍后重试。"),
		denied: fault("AuthFailure.UnauthorizedOperation",
			"you are not authorized to perform operation (dnspod:ModifyRecord)"),
		serverError: fault("InternalError", "An internal error has occurred."),
		open: func(url, id, secret string) cloud.HostedZone {
			return &cloud.DNSPod{Tencent: cloud.Tencent{APIClient: zoneAPIClient(url, id, secret)}, Zone: zoneName}
		},
		start: func(t *testing.T, s *fakeZone) *cloudtest.Server {
			return cloudtest.Start(t, cloudtest.Vendor{
				Action:          func(r *http.Request, _ []byte) string { return r.Header.Get("X-Tc-Action") },
				VerifySignature: cloudtest.TencentVerifier("dnspod"),
				Reject: func(reason error) cloudtest.Response {
					return fault("AuthFailure.SignatureFailure", "The provided credentials could not be validated: "+reason.Error())
				},
				Respond: func(r *http.Request, body []byte) cloudtest.Response {
					var q struct {
						Domain, SubDomain, RecordType, RecordLine, RecordLineId, Value string
						RecordId                                                       int
						TTL                                                            int
					}

					if err := json.Unmarshal(body, &q); err != nil || r.Header.Get("X-Tc-Version") != "2021-03-23" {
						return fault("InvalidParameter", "bad request")
					}
					if q.Domain != zoneName {
						return fault("ResourceNotFound.NoDataOfDomain", "no such domain")
					}
					action := map[string]string{"CreateRecord": "add", "ModifyRecord": "update",
						"DeleteRecord": "remove"}[r.Header.Get("X-Tc-Action")]
					switch {
					case r.Header.Get("X-Tc-Action") == "DescribeRecord":
						return dnspodRecordResponse(s, strconv.Itoa(q.RecordId), fault)
					case action == "":
						return dnspodListResponse(s, fullName(q.SubDomain), fault)
					}

					if action != "remove" && q.RecordLine != "默认" {
						return fault("InvalidParameter.RecordLineInvalid", "bad line")
					}
					id, err := applyRecordChange(s, action, strconv.Itoa(q.RecordId),
						zoneEntry{name: fullName(q.SubDomain), kind: q.RecordType, value: q.Value, ttl: q.TTL})
					switch err {
					case errRecordExists:
						return fault("InvalidParameter.DomainRecordExist", "记录已经存在，无需再次添加。")
					case errRecordNotFound:
						return fault("InvalidParameter.RecordIdInvalid", "记录编号错误。")
					}

					return cloudtest.Response{Body: fmt.Sprintf(`{"Response":{"RecordId":%s,"RequestId":"1c2d"}}`, id)}
				},
			})
		},
	}
}

func dnspodListResponse(s *fakeZone, name string, fault func(code, message string) cloudtest.Response) cloudtest.Response {
	type record struct {
		RecordId                                int
		Value, Status, Name, Line, LineId, Type string
		TTL                                     int
	}

	var all []record
	for _, e := range s.entriesNamed(name) {
		if s.unlisted[e.id] {
			continue
		}
		id, _ := strconv.Atoi(e.id)
		r := record{RecordId: id, Value: e.value, Status: "ENABLE", Name: shortName(e.name), Line: "默认",
			LineId: "0", Type: e.kind, TTL: e.ttl}
		if e.line != "" {
			r.Line, r.LineId = e.line, "10=0"
		}
		if e.disabled {
			r.Status = "DISABLE"
		}
		all = append(all, r)
	}

	if all == nil {
		return fault("ResourceNotFound.NoDataOfRecord", "记录列表为空。")
	}
	text, _ := json.Marshal(map[string]any{"Response": map[string]any{"RecordList": all, "RequestId": "1c2d"}})
	return cloudtest.Response{Body: string(text)}
}

func dnspodRecordResponse(s *fakeZone, id string, fault func(code, message string) cloudtest.Response) cloudtest.Response {
	i := slices.IndexFunc(s.entries, func(e zoneEntry) bool { return e.id == id })
	if i < 0 {
		return fault("InvalidParameter.RecordIdInvalid", "记录编号错误。")
	}
	e := s.entries[i]
	text, _ := json.Marshal(map[string]any{"Response": map[string]any{"RequestId": "1c2d", "RecordInfo": map[string]any{
		"SubDomain": shortName(e.name), "RecordType": e.kind, "RecordLine": "默认", "RecordLineId": "0", "Value": e.value,
		"TTL": e.ttl, "Enabled": 1}}})
	return cloudtest.Response{Body: string(text)}
}
