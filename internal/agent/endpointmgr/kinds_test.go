package endpointmgr

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/config"
)

func TestEndpointConstructors_CoverAllEndpointKinds(t *testing.T) {
	configured, opened := slices.Sorted(slices.Values(config.EndpointKinds())), slices.Sorted(maps.Keys(endpointConstructors()))
	if !slices.Equal(configured, opened) {
		t.Errorf("the configuration has the kinds %v, but the openers are %v", configured, opened)
	}
}

// An invalid keys file is reported when the endpoint is opened, and the error does not contain the
// keys.
func TestCloudKeys_AreReadFromFileOrInstanceRole(t *testing.T) {
	named := config.CloudDNSName{Name: "db.shop.test", Zone: "shop.test"}
	held := config.CloudAddress{ID: "eip-1", To: []string{"db1=i-1"}, Region: "cn-hangzhou"}
	e := config.Endpoint{Name: "app", Route53: named, AliDNS: named, DNSPod: named, AWSElasticIP: held, AliyunEIP: held,
		AliyunHAVIP: held, TencentHAVIP: held,
		AWSSecondaryIP: config.CloudSecondaryIP{Address: netip.MustParseAddr("10.77.0.100")},
		AWSRoute:       config.CloudRoute{Destination: "10.99.0.1/32"}}
	for _, kind := range []string{"route53", "alidns", "dnspod", "aws_eip", "aws_secondary_ip", "aws_route", "aliyun_eip",
		"aliyun_havip", "tencent_havip"} {
		o := endpointParams{Endpoint: e, config: &config.Config{}}
		if _, err := endpointConstructors()[kind](o); err != nil {
			t.Errorf("%s with the instance's role: %v", kind, err)
		}
		for _, file := range []*string{&o.Route53.KeysFile, &o.AliDNS.KeysFile, &o.DNSPod.KeysFile, &o.AWSElasticIP.KeysFile,
			&o.AWSSecondaryIP.KeysFile, &o.AWSRoute.KeysFile,
			&o.AliyunEIP.KeysFile, &o.AliyunHAVIP.KeysFile, &o.TencentHAVIP.KeysFile} {
			*file = "cloud.keys"
		}

		o.secret = config.NewSecret("AK:s3cr3t")
		if _, err := endpointConstructors()[kind](o); err != nil {
			t.Errorf("%s with a keys file: %v", kind, err)
		}
		o.secret = config.NewSecret("s3cr3t")
		if _, err := endpointConstructors()[kind](o); err == nil || strings.Contains(err.Error(), "s3cr3t") {
			t.Errorf("%s with a keys file without an ID: %v", kind, err)
		}
	}
}

func TestRoute53Region_DependsOnURL(t *testing.T) {
	for url, want := range map[string]string{
		"":                                       "",
		"https://route53.amazonaws.com":          "",
		"https://route53.amazonaws.com.cn/":      "cn-northwest-1",
		"https://route53.us-gov.amazonaws.com":   "us-gov-west-1",
		"https://route53.amazonaws.com.cn.local": "",
	} {
		if got := route53Region(url); got != want {
			t.Errorf("%s: %q, want %q", url, got, want)
		}
	}
}
