package config

import (
	"regexp"
	"strings"
	"time"
)

// CloudDNSName configures a DNS name in a zone hosted by a cloud provider.
type CloudDNSName struct {
	Name      string        `key:"name"`
	Zone      string        `key:"zone"`
	KeysFile  string        `key:"keys_file"`
	URL       string        `key:"url"`
	TTL       time.Duration `key:"ttl"`
	SwitchTTL time.Duration `key:"switch_ttl"`
	SwitchFor time.Duration `key:"switch_for"`
	Resolvers []string      `key:"resolvers"`
}

// cloudDNSProvider describes one cloud provider that hosts DNS zones.
type cloudDNSProvider struct {
	kind, doc string
	// zone is an example zone identifier, and zonePattern is its syntax. If zonePattern is nil, the
	// identifier is the DNS name of the zone, which must contain the record's name.
	zone, zoneDoc          string
	zonePattern            *regexp.Regexp
	keysDoc                string
	supportsInstanceRole   bool   // if true, the cloud instance's role is used when there is no keys file
	url                    string // the provider's default API URL
	ttl, switchTTL, minTTL string
}

var (
	hostedZonePattern     = regexp.MustCompile(`^Z[A-Z0-9]{5,31}$`)
	cloudflareZonePattern = regexp.MustCompile(`^[0-9a-f]{32}$`)
)

func cloudDNSProviders() []cloudDNSProvider {
	const file = "The file that contains the access keys on one line, as ID:SECRET. The keys need "
	return []cloudDNSProvider{
		{kind: "route53", doc: "A name in an AWS Route 53 hosted zone", zone: "Z0123456789ABCDEFGHIJ",
			zoneDoc: "The ID of the hosted zone.", zonePattern: hostedZonePattern,
			keysDoc: file + "`route53:ListResourceRecordSets` and `route53:ChangeResourceRecordSets` for that zone. If empty, Baton uses the credentials of the instance's IAM role.", supportsInstanceRole: true,
			url: "https://route53.amazonaws.com", ttl: "10s", switchTTL: "5s", minTTL: "0s"},
		{kind: "cloudflare", doc: "A name in a Cloudflare zone, never proxied", zone: "023e105f4ecef8ad9ca31a8372d0c353",
			zoneDoc: "The ID of the zone.", zonePattern: cloudflareZonePattern,
			keysDoc: "The file that contains an API token on one line. The token needs `DNS:Edit` for that zone.",
			url:     "https://api.cloudflare.com", ttl: "60s", switchTTL: "60s", minTTL: "30s"},
		{kind: "alidns", doc: "A name in an Alibaba Cloud DNS zone", zone: "shop.example.org",
			zoneDoc: "The domain that contains the name.",
			keysDoc: file + "`alidns:DescribeSubDomainRecords`, `alidns:AddDomainRecord`, `alidns:UpdateDomainRecord` and `alidns:DeleteDomainRecord`. If empty, Baton uses the credentials of the instance's RAM role.", supportsInstanceRole: true,
			url: "https://alidns.aliyuncs.com", ttl: "60s", switchTTL: "60s", minTTL: "1s"},
		{kind: "dnspod", doc: "A name in a Tencent Cloud DNSPod zone", zone: "shop.example.org",
			zoneDoc: "The domain that contains the name.",
			keysDoc: file + "`dnspod:DescribeRecordList`, `dnspod:DescribeRecord`, `dnspod:CreateRecord`, `dnspod:ModifyRecord` and `dnspod:DeleteRecord`. If empty, Baton uses the credentials of the instance's CAM role.", supportsInstanceRole: true,
			url: "https://dnspod.tencentcloudapi.com", ttl: "60s", switchTTL: "60s", minTTL: "1s"},
	}
}

func (v cloudDNSProvider) configOf(e Endpoint) CloudDNSName {
	return e.fieldValue(v.kind).Interface().(CloudDNSName)
}

func (v cloudDNSProvider) endpointKind() endpointKindSpec {
	return endpointKindSpec{kind: v.kind, managedBy: managedByPrimary, keys: v.keys, secretKey: "keys_file",
		validate: func(l *loader, block string, e Endpoint) {
			n := v.configOf(e)
			if v.zonePattern == nil {
				l.validateNameInZone(block, n.Name, n.Zone)
			}
			l.validateTTLs(block, n.TTL, n.SwitchTTL)
			l.validateCloudURL(block, n.URL)
		}}
}

func (v cloudDNSProvider) keys() []Key {
	block := "endpoints[]." + v.kind
	zone, keys := newKey(block+".zone", Text).sameOnAllNodes().withExample(v.zone).asRequiredWithExample().withDoc(v.zoneDoc), newKey(block+".keys_file", File).sameOnAllNodes()
	if v.zonePattern == nil {
		zone = zone.withFormat(isDNSName, "is not a valid DNS name", "")
	} else {
		zone = zone.withFormat(v.zonePattern.MatchString, "is not a valid zone ID", "")
	}

	if !v.supportsInstanceRole {
		keys = keys.asRequiredWithHint("store the token in a file that only root can read, and specify that file here")
	}
	return append([]Key{
		newKey(block+".name", Text).sameOnAllNodes().withExample("db.shop.example.org").asRequiredWithExample().withFormat(isDNSName, "is not a valid DNS name", "").
			withDoc(v.doc + ". Specify the fully qualified name. Baton sets its A or AAAA record to the VIP of the primary's site, or else to the primary's address, and writes the epoch to a TXT record at _baton.NAME."),
		zone, keys.withDoc(v.keysDoc), cloudURLKey(block, v.url),
	}, ttlKeys(block, v.ttl, v.switchTTL, v.minTTL,
		"The normal TTL of the record. If your plan does not allow the value, the provider rejects it and Baton reports the error.")...)
}

// cloudURLKey defines the key that overrides the URL of a cloud provider's API.
func cloudURLKey(block, defaultURL string) Key {
	return newKey(block+".url", Text).sameOnAllNodes().withExample(defaultURL).withValidator(urlValidator("the API", defaultURL)).
		withDoc("The URL of the API, if it differs from the provider's default, for example in a private network or an isolated region.")
}

func (l *loader) validateCloudURL(block, url string) {
	if strings.HasPrefix(url, "http://") {
		l.reportWarning(block+".url", "requests to this URL are not encrypted", "use https://")
	}
}
