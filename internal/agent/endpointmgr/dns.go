package endpointmgr

import (
	"strings"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/cloud"
	"github.com/baton-db/baton/internal/endpoint/dns/record"
	"github.com/baton-db/baton/internal/endpoint/dns/rfc2136"
)

func newDNSEndpoint(o endpointParams) (endpoint.Endpoint, error) {
	d := o.DNS
	return rfc2136.Open(o.Name, rfc2136.Options{Name: d.Name, Zone: d.Zone, TTL: d.TTL, SwitchTTL: d.SwitchTTL,
		SwitchFor: d.SwitchFor, Cluster: o.config.Cluster, NodeOf: o.nodeByAddress, SiteVIPs: o.siteVIPs(), WallClock: o.wall,
		Key:     rfc2136.Key{Name: d.Key, Algorithm: d.Algorithm, Secret: o.secret.Reveal()},
		Servers: config.ParseDNSServers(d.Servers), Resolvers: config.ParseDNSServers(d.Resolvers)})
}

// siteVIPs returns the VIPs that DNS names publish in place of the nodes' own addresses.
func (o endpointParams) siteVIPs() record.SiteVIPs {
	return record.SiteVIPs{ByNode: o.config.SiteVIPs(), Self: o.config.Node}
}

func newRoute53Endpoint(o endpointParams) (endpoint.Endpoint, error) {
	a, err := o.cloudAPIClient(o.Route53.KeysFile, o.Route53.URL, cloud.NewEC2Role)
	aws := cloud.AWS{APIClient: a, Region: route53Region(a.URL)}
	return o.newCloudDNSEndpoint(o.Route53, &cloud.Route53{AWS: aws, Zone: o.Route53.Zone}, err)
}

// route53Region returns the signing region for a Route 53 URL, or "" for the default region.
func route53Region(url string) string {
	switch at := strings.TrimSuffix(url, "/"); {
	case strings.HasSuffix(at, ".amazonaws.com.cn"):
		return "cn-northwest-1"
	case strings.HasSuffix(at, ".us-gov.amazonaws.com"):
		return "us-gov-west-1"
	}
	return ""
}

func newCloudflareEndpoint(o endpointParams) (endpoint.Endpoint, error) {
	a := cloud.APIClient{URL: o.Cloudflare.URL, Keys: cloud.Keys{Token: o.secret.Reveal()}, WallClock: o.wall}
	zone := &cloud.CloudflareZone{Cloudflare: cloud.Cloudflare{APIClient: a}, Zone: o.Cloudflare.Zone}
	return o.newCloudDNSEndpoint(o.Cloudflare, zone, nil)
}

func newAliDNSEndpoint(o endpointParams) (endpoint.Endpoint, error) {
	a, err := o.cloudAPIClient(o.AliDNS.KeysFile, o.AliDNS.URL, cloud.NewECSRole)
	return o.newCloudDNSEndpoint(o.AliDNS, &cloud.AliDNS{Aliyun: cloud.Aliyun{APIClient: a}, Zone: normalizeZone(o.AliDNS.Zone)}, err)
}

func newDNSPodEndpoint(o endpointParams) (endpoint.Endpoint, error) {
	a, err := o.cloudAPIClient(o.DNSPod.KeysFile, o.DNSPod.URL, cloud.NewCVMRole)
	return o.newCloudDNSEndpoint(o.DNSPod, &cloud.DNSPod{Tencent: cloud.Tencent{APIClient: a}, Zone: normalizeZone(o.DNSPod.Zone)}, err)
}

func normalizeZone(zone string) string { return strings.ToLower(strings.TrimSuffix(zone, ".")) }

// newCloudDNSEndpoint returns the endpoint for a name in a cloud DNS zone. The argument err is the
// error from reading the cloud credentials; if it is not nil, it is returned.
func (o endpointParams) newCloudDNSEndpoint(n config.CloudDNSName, zone cloud.HostedZone, err error) (endpoint.Endpoint, error) {
	if err != nil {
		return nil, err
	}
	return cloud.OpenDNSEndpoint(o.Name, cloud.DNSOptions{Name: n.Name, Zone: zone, TTL: n.TTL, SwitchTTL: n.SwitchTTL,
		SwitchFor: n.SwitchFor, Cluster: o.config.Cluster, NodeOf: o.nodeByAddress, SiteVIPs: o.siteVIPs(),
		Resolvers: config.ParseDNSServers(n.Resolvers)}), nil
}
