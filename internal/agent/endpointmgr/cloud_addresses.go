package endpointmgr

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/cloud"
)

func newElasticIPEndpoint(o endpointParams) (endpoint.Endpoint, error) {
	e := o.AWSElasticIP
	aws, err := o.awsClient(e.KeysFile, e.URL, e.Region)
	return o.newCloudAddressEndpoint(&cloud.ElasticIP{AWS: aws, AllocationID: e.ID, PrivateAddresses: config.CloudPrivateIPsByID(e.To)}, e.To, err)
}

func newSecondaryIPEndpoint(o endpointParams) (endpoint.Endpoint, error) {
	e := o.AWSSecondaryIP
	aws, err := o.awsClient(e.KeysFile, e.URL, e.Region)
	nodes := slices.Sorted(maps.Values(config.CloudIDsByNode(e.To)))
	return o.newCloudAddressEndpoint(&cloud.SecondaryIP{AWS: aws, Address: e.Address, Nodes: nodes}, e.To, err)
}

func newAWSRouteEndpoint(o endpointParams) (endpoint.Endpoint, error) {
	e := o.AWSRoute
	to, err := netip.ParsePrefix(e.Destination)
	if err != nil {
		return nil, fmt.Errorf("destination %q: %w", e.Destination, err)
	}
	aws, err := o.awsClient(e.KeysFile, e.URL, e.Region)
	return o.newCloudAddressEndpoint(&cloud.Route{AWS: aws, Destination: to, Tables: e.Tables}, e.To, err)
}

func newAliyunEIPEndpoint(o endpointParams) (endpoint.Endpoint, error) {
	e := o.AliyunEIP
	a, err := o.cloudAPIClient(e.KeysFile, e.URL, cloud.NewECSRole)
	aliyun := cloud.Aliyun{APIClient: a, Region: e.Region}
	address := &cloud.AliyunEIP{Aliyun: aliyun, AllocationID: e.ID, PrivateAddresses: config.CloudPrivateIPsByID(e.To)}
	return o.newCloudAddressEndpoint(address, e.To, err)
}

func newAliyunHAVIPEndpoint(o endpointParams) (endpoint.Endpoint, error) {
	e := o.AliyunHAVIP
	a, err := o.cloudAPIClient(e.KeysFile, e.URL, cloud.NewECSRole)
	return o.newCloudAddressEndpoint(&cloud.AliyunHAVIP{Aliyun: cloud.Aliyun{APIClient: a, Region: e.Region}, ID: e.ID}, e.To, err)
}

func newTencentHAVIPEndpoint(o endpointParams) (endpoint.Endpoint, error) {
	e := o.TencentHAVIP
	a, err := o.cloudAPIClient(e.KeysFile, e.URL, cloud.NewCVMRole)
	return o.newCloudAddressEndpoint(&cloud.TencentHAVIP{Tencent: cloud.Tencent{APIClient: a, Region: e.Region}, ID: e.ID}, e.To, err)
}

// newCloudAddressEndpoint returns the endpoint for a cloud provider's IP address. The argument err
// is the error from reading the cloud credentials; if it is not nil, it is returned.
func (o endpointParams) newCloudAddressEndpoint(a cloud.Address, to []string, err error) (endpoint.Endpoint, error) {
	if err != nil {
		return nil, err
	}
	return cloud.OpenAddressEndpoint(o.Name, a, config.CloudIDsByNode(to)), nil
}

func (o endpointParams) awsClient(keysFile, url, region string) (cloud.AWS, error) {
	a, err := o.cloudAPIClient(keysFile, url, cloud.NewEC2Role)
	return cloud.AWS{APIClient: a, Region: region}, err
}

// cloudAPIClient returns the URL and credentials for a cloud API. It reads the credentials from the
// configured file or, without a file, uses those of the instance's role.
func (o endpointParams) cloudAPIClient(keysFile, url string, instance func() *cloud.InstanceRole) (cloud.APIClient, error) {
	a := cloud.APIClient{URL: url, WallClock: o.wall}
	if keysFile == "" {
		role := instance()
		role.WallClock = o.wall
		a.Keys = role
		return a, nil
	}

	keys, err := cloud.ParseAccessKeys(o.secret.Reveal())
	a.Keys = keys
	return a, err
}
