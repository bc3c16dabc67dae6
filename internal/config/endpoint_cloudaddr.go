package config

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// CloudAddress is an address at a cloud vendor that has an ID of its own.
type CloudAddress struct {
	ID       string   `key:"id"`
	To       []string `key:"to"`
	Region   string   `key:"region"`
	KeysFile string   `key:"keys_file"`
	URL      string   `key:"url"`
}

// CloudSecondaryIP is a secondary private address.
type CloudSecondaryIP struct {
	Address  netip.Addr `key:"address"`
	To       []string   `key:"to"`
	Region   string     `key:"region"`
	KeysFile string     `key:"keys_file"`
	URL      string     `key:"url"`
}

// CloudRoute is an entry of route tables.
type CloudRoute struct {
	Destination string   `key:"destination"`
	Tables      []string `key:"tables"`
	To          []string `key:"to"`
	Region      string   `key:"region"`
	KeysFile    string   `key:"keys_file"`
	URL         string   `key:"url"`
}

// cloudAddress is one kind of such addresses.
type cloudAddress struct {
	kind string
	own  func(block string) []Key // beside those that all have
	// to is what the nodes are called there, as in an example, and what begins such IDs.
	to, region, url string
	begins          []string
	more            string   // about to
	private         []string // what IDs begin with that may have a private address behind them
	permissions     string
	role            string
}

// ownID is the key of a kind that has an ID of its own.
func ownID(doc, begin, example string) func(string) []Key {
	return func(block string) []Key {
		return []Key{key(block+".id", Text).same().like(example).needed().
			fits(idOf(begin), "is no ID that begins with "+begin, "").doc(doc)}
	}
}

func idOf(begin string) func(string) bool {
	return func(text string) bool { return idShape.MatchString(text) && strings.HasPrefix(text, begin) }
}

var (
	idShape     = regexp.MustCompile(`^[a-z]+-[0-9a-z]+$`)
	regionShape = regexp.MustCompile(`^[a-z]{2,}(-[a-z0-9]+)+$`)
)

func cloudAddresses() []cloudAddress {
	return []cloudAddress{
		{kind: "aws_eip", to: "i-0123456789abcdef0", begins: []string{"i-", "eni-"}, region: "eu-central-1",
			url:         "https://ec2.eu-central-1.amazonaws.com",
			private:     []string{"i-", "eni-"},
			more:        " The host's own Elastic IP address goes when this one comes, unless a secondary private address is named for it: i-0123456789abcdef0/10.77.0.21.",
			own:         ownID("An Elastic IP address of AWS: its allocation.", "eipalloc-", "eipalloc-0123456789abcdef0"),
			permissions: "`ec2:DescribeAddresses` and `ec2:AssociateAddress`", role: "instance's role"},
		{kind: "aws_secondary_ip", to: "eni-0123456789abcdef0", begins: []string{"eni-"}, region: "eu-central-1",
			url: "https://ec2.eu-central-1.amazonaws.com",
			own: func(block string) []Key {
				return []Key{key(block+".address", IP).same().like("10.77.0.100").needed().checked(onlyIPv4).doc(
					"A secondary private IPv4 address of AWS, within one subnet. Have the hosts' interfaces take it, too: in `addresses:`.")}
			},
			permissions: "`ec2:DescribeNetworkInterfaces` and `ec2:AssignPrivateIpAddresses`", role: "instance's role"},
		{kind: "aws_route", to: "eni-0123456789abcdef0", begins: []string{"eni-", "i-"}, region: "eu-central-1",
			url: "https://ec2.eu-central-1.amazonaws.com",
			own: func(block string) []Key {
				return []Key{
					key(block+".destination", Text).same().like("10.99.0.1/32").needed().checked(destination).doc(
						"A route of AWS: its destination, outside of the VPC's own ranges so that it can cross subnets. Have the hosts take the address, too: in `addresses:`."),
					key(block+".tables", Words).same().like("[rtb-0123456789abcdef0]").once("name every table once").
						required("write the route tables, such as [rtb-0123456789abcdef0]").
						fits(idOf("rtb-"), "is no ID of a route table", "").doc(
						"The route tables that have it. One in which it is missing gets it."),
				}
			},
			permissions: "`ec2:DescribeRouteTables`, `ec2:ReplaceRoute` and `ec2:CreateRoute`", role: "instance's role"},
		{kind: "aliyun_eip", to: "i-bp67acfmxazb4ph0aaaa", begins: []string{"i-", "eni-"}, region: "cn-hangzhou",
			url:         "https://vpc.cn-hangzhou.aliyuncs.com",
			private:     []string{"eni-"},
			more:        " An interface is a secondary one, and has the private address behind it that the EIP points to: eni-bp14v2sdd3v8htln/10.77.0.21.",
			own:         ownID("An elastic IP address (EIP) of Alibaba Cloud. It is taken from one instance before it is given to the next, which takes seconds.", "eip-", "eip-2zeerraiwb7uj6i0d0fo3"),
			permissions: "`vpc:DescribeEipAddresses`, `vpc:AssociateEipAddress` and `vpc:UnassociateEipAddress`",
			role:        "instance's RAM role"},
		{kind: "aliyun_havip", to: "i-bp67acfmxazb4ph0aaaa", begins: []string{"i-", "eni-"}, region: "cn-hangzhou",
			url:         "https://vpc.cn-hangzhou.aliyuncs.com",
			own:         ownID("A HAVIP of Alibaba Cloud, to be associated with the primary's instance alone. Have the hosts' interfaces take its address, too: in `addresses:`.", "havip-", "havip-2zeo05qre24nhrqpy0abc"),
			permissions: "`vpc:DescribeHaVips`, `vpc:AssociateHaVip` and `vpc:UnassociateHaVip`", role: "instance's RAM role"},
		{kind: "tencent_havip", to: "ins-11112222", begins: []string{"ins-", "eni-"}, region: "ap-guangzhou",
			url:         "https://vpc.tencentcloudapi.com",
			own:         ownID("A HAVIP of Tencent Cloud, which goes to the host that announces it by ARP: it has to be one of `addresses:`. The primary's instance is put among those that may have it, and it is looked who has it.", "havip-", "havip-kjqwe4ba"),
			permissions: "`vpc:DescribeHaVips` and `vpc:AssociateHaVipInstance`", role: "instance's CAM role"},
	}
}

func (v cloudAddress) block() endpointBlock {
	return endpointBlock{kind: v.kind, hosts: byPrimary, keys: v.keys, secret: "keys_file",
		judge: func(l *loader, block string, e Endpoint) {
			l.judgeCloudNodes(block+".to", e.value(v.kind, "to").Interface().([]string), v)
			l.judgeCloudURL(block, e.value(v.kind, "url").String())
		}}
}

func (v cloudAddress) keys() []Key {
	block := "endpoints[]." + v.kind
	return append(v.own(block),
		key(block+".to", Words).same().like("[db1="+v.to+"]").
			doc("What the data nodes are there, each one once: NODE=ID, of "+orList(v.begins)+"…."+v.more),
		key(block+".region", Text).same().like(v.region).needed().fits(regionShape.MatchString, "is no region", "").
			doc("The region."),
		key(block+".keys_file", File).same().
			doc("The file with the keys on one line, as ID:SECRET. They need "+v.permissions+
				". Empty: those of the "+v.role+"."),
		cloudURL(block, v.url))
}

func onlyIPv4(text string) (what, mend string) {
	if a, _ := netip.ParseAddr(text); !a.Is4() {
		return text + " is not IPv4, and AWS moves no other", "use aws_route for IPv6"
	}
	return "", ""
}

func destination(text string) (what, mend string) {
	p, err := netip.ParsePrefix(text)
	switch {
	case err != nil:
		return fmt.Sprintf("%q is no destination of a route", text), "write it as 10.99.0.1/32"
	case p != p.Masked():
		return text + " has bits beyond its length", "write " + p.Masked().String()
	}
	return "", ""
}

// CloudNodes is what the nodes are at a vendor, by their names, as `to` says it.
func CloudNodes(to []string) map[cluster.NodeName]string {
	ids := map[cluster.NodeName]string{}
	for _, pair := range to {
		if node, id, ok := strings.Cut(pair, "="); ok {
			id, _, _ = strings.Cut(id, "/")
			ids[cluster.NodeName(strings.TrimSpace(node))] = strings.TrimSpace(id)
		}
	}
	return ids
}

// CloudPrivate are the private addresses that stand behind IDs in `to`, by those IDs.
func CloudPrivate(to []string) map[string]string {
	addresses := map[string]string{}
	for _, pair := range to {
		_, id, _ := strings.Cut(pair, "=")
		if id, address, ok := strings.Cut(strings.TrimSpace(id), "/"); ok {
			addresses[id] = address
		}
	}
	return addresses
}

// bare is an ID without the private address behind it, where one may be there.
func (v cloudAddress) bare(id string) string {
	bare, address, ok := strings.Cut(id, "/")
	if a, err := netip.ParseAddr(address); ok &&
		slices.Contains(v.private, strings.SplitAfter(bare, "-")[0]) && err == nil && a.Is4() {
		return bare
	}
	return id
}

// judgeCloudNodes is about what the nodes are at a vendor.
func (l *loader) judgeCloudNodes(path string, to []string, v cloudAddress) {
	seenNode, seenID := map[string]int{}, map[string]int{}
	for i, pair := range to {
		node, id, ok := strings.Cut(pair, "=")
		node, id, path := strings.TrimSpace(node), strings.TrimSpace(id), at(path, i, "")
		is := slices.ContainsFunc(v.begins, func(begin string) bool { return idOf(begin)(v.bare(id)) })
		n, known := l.cfg.NodeNamed(cluster.NodeName(node))
		switch {
		case !ok:
			l.report(path, fmt.Sprintf("%q does not say of which node it is", pair), "write it as db1="+v.to)
			continue
		case !known:
			l.report(path, fmt.Sprintf("%q is none of nodes:", node), "use "+orList(l.cfg.dataNodes()))
		case n.Role != cluster.DataRole:
			l.report(path, node+" has no server", "remove it")
		case !is:
			l.report(path, fmt.Sprintf("%q is no ID of %s…", id, orList(v.begins)), "write it as "+node+"="+v.to)
		}

		l.once(seenNode, path, node, "name every node once")
		l.once(seenID, path, id, "two nodes are not the same there")
	}

	for _, node := range l.cfg.dataNodes() {
		if _, said := seenNode[node]; !said {
			l.report(path, node+" is missing: nothing could lead there if it were primary", "add "+node+"="+v.to)
		}
	}
}
