package cloud

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// withAWSTarget adds an instance or interface ID to the request parameters.
func withAWSTarget(params url.Values, id string) url.Values {
	if strings.HasPrefix(id, "eni-") {
		params.Set("NetworkInterfaceId", id)
	} else {
		params.Set("InstanceId", id)
	}
	return params
}

// ElasticIP is an Elastic IP address of AWS, which points to an instance or an interface. It
// replaces any Elastic IP that is already associated with the same private address.
type ElasticIP struct {
	AWS
	AllocationID     string
	PrivateAddresses map[string]string // Private IP for each instance or interface ID; the default is its first IP.
}

// Attachments implements Address.
func (a *ElasticIP) Attachments(ctx context.Context) ([]Attachment, error) {
	var answer struct {
		Items []struct {
			PublicIP  string `xml:"publicIp"`
			Instance  string `xml:"instanceId"`
			Interface string `xml:"networkInterfaceId"`
		} `xml:"addressesSet>item"`
	}
	err := a.callEC2(ctx, "DescribeAddresses", url.Values{"AllocationId.1": {a.AllocationID}}, &answer)
	i, err := requireSingleResult(answer.Items, err, "Elastic IP", a.AllocationID)
	if err != nil {
		return nil, err
	}
	return []Attachment{{ResourceName: i.PublicIP, IDs: nonEmptyIDs(i.Instance, i.Interface)}}, nil
}

// Move implements Address.
func (a *ElasticIP) Move(ctx context.Context, id string, _ []Attachment) error {
	params := withAWSTarget(url.Values{"AllocationId": {a.AllocationID}, "AllowReassociation": {"true"}}, id)
	if address := a.PrivateAddresses[id]; address != "" {
		params.Set("PrivateIpAddress", address)
	}
	return a.callEC2(ctx, "AssociateAddress", params, nil)
}

// SecondaryIP is a secondary private IPv4 address of an AWS network interface.
type SecondaryIP struct {
	AWS
	Address netip.Addr
	// Nodes are the IDs of the nodes' network interfaces. They identify the right interface if an
	// interface in another network has the same address.
	Nodes []string
}

// Attachments implements Address.
func (a *SecondaryIP) Attachments(ctx context.Context) ([]Attachment, error) {
	var answer struct {
		Items []struct {
			Interface string `xml:"networkInterfaceId"`
			Network   string `xml:"vpcId"`
		} `xml:"networkInterfaceSet>item"`
	}

	params := url.Values{"Filter.1.Name": {"addresses.private-ip-address"}, "Filter.1.Value.1": {a.Address.String()}}
	if err := a.callEC2(ctx, "DescribeNetworkInterfaces", params, &answer); err != nil {
		return nil, err
	}
	h := Attachment{ResourceName: a.Address.String()}
	for _, i := range answer.Items {
		if slices.Contains(a.Nodes, i.Interface) {
			return []Attachment{{ResourceName: h.ResourceName, IDs: []string{i.Interface}}}, nil
		}
		h.UnmanagedReason = fmt.Sprintf("is assigned to %s in %s, which does not belong to any node", i.Interface, i.Network)
	}
	return []Attachment{h}, nil
}

// Move implements Address.
func (a *SecondaryIP) Move(ctx context.Context, id string, _ []Attachment) error {
	return a.callEC2(ctx, "AssignPrivateIpAddresses",
		url.Values{"NetworkInterfaceId": {id}, "PrivateIpAddress.1": {a.Address.String()}, "AllowReassignment": {"true"}},
		nil)
}

// Route is an entry in one or more AWS route tables. It points to an instance or an interface.
type Route struct {
	AWS
	Destination netip.Prefix
	Tables      []string
}

// destinationParam returns the name of the request parameter for the destination.
func (a *Route) destinationParam() string {
	if a.Destination.Addr().Is6() {
		return "DestinationIpv6CidrBlock"
	}
	return "DestinationCidrBlock"
}

type awsRouteTable struct {
	ID     string     `xml:"routeTableId"`
	Routes []awsRoute `xml:"routeSet>item"`
}

type awsRoute struct {
	V4        string `xml:"destinationCidrBlock"`
	V6        string `xml:"destinationIpv6CidrBlock"`
	Instance  string `xml:"instanceId"`
	Interface string `xml:"networkInterfaceId"`
	Gateway   string `xml:"gatewayId"`
	NAT       string `xml:"natGatewayId"`
	Transit   string `xml:"transitGatewayId"`
	Peering   string `xml:"vpcPeeringConnectionId"`
	State     string `xml:"state"`
}

// Attachments implements Address. It returns one attachment per route table.
func (a *Route) Attachments(ctx context.Context) ([]Attachment, error) {
	var answer struct {
		Tables []awsRouteTable `xml:"routeTableSet>item"`
	}
	params := url.Values{}
	for i, t := range a.Tables {
		params.Set("RouteTableId."+strconv.Itoa(i+1), t)
	}
	if err := a.callEC2(ctx, "DescribeRouteTables", params, &answer); err != nil {
		return nil, err
	}
	var all []Attachment
	for _, id := range a.Tables {
		i := slices.IndexFunc(answer.Tables, func(t awsRouteTable) bool { return t.ID == id })
		if i < 0 {
			return nil, notFoundError("route table", id)
		}
		all = append(all, a.attachment(answer.Tables[i]))
	}
	return all, nil
}

// attachment returns the target of the route in one table.
func (a *Route) attachment(t awsRouteTable) Attachment {
	h := Attachment{ResourceName: fmt.Sprintf("the route %s in %s", a.Destination, t.ID)}
	for _, r := range t.Routes {
		if p, err := netip.ParsePrefix(r.V4 + r.V6); err != nil || p != a.Destination {
			continue
		}
		h.IDs = nonEmptyIDs(r.Instance, r.Interface, r.Gateway, r.NAT, r.Transit, r.Peering)
		if r.State == "blackhole" {
			h.BusyReason = fmt.Sprintf("points to %s and is a black hole: the target is detached, or its instance is not running",
				strings.Join(h.IDs, ", "))
		}
	}
	return h
}

// Move implements Address. If the update of one table fails, the other tables are still updated.
func (a *Route) Move(ctx context.Context, id string, have []Attachment) error {
	var errs []error
	for i, h := range have {
		if h.isAttachedTo(id) {
			continue
		}
		action := "ReplaceRoute"
		if len(h.IDs) == 0 {
			action = "CreateRoute"
		}
		if err := a.callEC2(ctx, action, withAWSTarget(url.Values{"RouteTableId": {a.Tables[i]},
			a.destinationParam(): {a.Destination.String()}}, id), nil); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", h.ResourceName, err))
		}
	}
	return errors.Join(errs...)
}
