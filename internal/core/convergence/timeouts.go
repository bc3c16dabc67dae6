package convergence

// DocumentedTimeout is a typical timeout of a client system or network device. It cannot be
// measured from a database host.
type DocumentedTimeout struct {
	System   string `json:"who"`
	Subject  string `json:"what"`
	Duration string `json:"takes"`
	Advice   string `json:"advice"`
	Source   string `json:"source"`
}

// ThirdPartyTimeouts returns typical timeouts of third-party systems, taken from their
// documentation, with advice.
func ThirdPartyTimeouts() []DocumentedTimeout {
	return []DocumentedTimeout{
		{"switches", "MAC table entry", "300 s",
			"Baton's announcement updates every switch on the path immediately; port security that pins a MAC address to a port prevents a virtual MAC from moving",
			"IEEE 802.1D-2004, table 7-5; Cisco, \"mac address-table aging-time\""},
		{"switches with spanning tree", "forwarding delay after a link comes up", "30 s (twice a forward delay of 15 s)",
			"configure host ports as edge ports (portfast); otherwise a host that restarts or whose link flaps is disconnected for this long, and its announcements are dropped",
			"IEEE 802.1D-1998, 8.10.2; 802.1D-2004, 17.14 (recommended forward delay 15 s)"},
		{"routers: Cisco IOS", "ARP entry", "4 h", "an announcement updates it immediately, unless dynamic ARP inspection or a static entry prevents that",
			"Cisco IOS IP Addressing Services Command Reference, \"arp timeout\" (14400 s)"},
		{"routers: Arista EOS, Nokia SR/SAR", "ARP entry", "4 h", "same as for Cisco IOS",
			"Arista EOS manual, \"arp aging timeout\"; Nokia 7705 SAR, \"arp-timeout\" (14400 s)"},
		{"routers: Juniper", "ARP entry", "20 min (± 25 %)", "same as for Cisco IOS",
			"Junos OS, \"Adjusting the ARP Aging Timer\"; Juniper KB19396"},
		{"routers: Huawei, HPE Comware", "ARP entry", "20 min", "same as for Cisco IOS",
			"Huawei, \"arp expire-time\" (1200 s); HPE, \"arp timer aging\" (20 min)"},
		{"Windows since Vista and 2008", "ARP and neighbour entries",
			"15 to 45 s while unused; never expires while TCP confirms reachability",
			"Windows 8, 2012 and later accept announcements; Vista, 7, 2008 and 2008 R2 ignore them without a hotfix, so use a virtual MAC for those",
			"Microsoft KB949589; Microsoft Networking Blog, \"Gratuitous ARP and DAD in Windows XP, Windows 7/Vista, Windows 8\" (2013)"},
		{"Windows", "idle connection to a failed host", "never; with keepalive 2 h, then a probe every second",
			"enable keepalive in the connector, at about 10 s (SIO_KEEPALIVE_VALS)",
			"Microsoft, \"KeepAliveTime\", \"KeepAliveInterval\""},
		{"macOS and the BSDs", "ARP entry", "20 min", "an announcement updates it immediately; otherwise only `arp -d` does",
			"arp(4), net.link.ether.inet.max_age (1200 s)"},
		{"macOS and the BSDs", "idle connection to a failed host",
			"never; with keepalive 2 h, then 8 probes 75 s apart", "enable keepalive in the connector, at about 10 s",
			"tcp(4), net.inet.tcp.keepidle, keepintvl, keepcnt"},
		{"Linux clients", "idle connection to a failed host", "never; with keepalive 2 h 11 min by default",
			"lower tcp_keepalive_time or the connector's own keepalive; set TCP_USER_TIMEOUT for requests that wait for a response", "tcp(7)"},
		{"any client that connects", "connection attempt without a response", "1 s, then 2, 4 …",
			"Baton's gate rejects connections instead of dropping them, and a switchover leaves no gap; a failed host does not respond until the VIP has moved", "RFC 6298, 2.1"},
		{"cloud load balancers", "idle connection timeout", "350 s (AWS NLB), 4 min (Azure)",
			"set a shorter keepalive on the clients",
			"AWS, \"Network Load Balancers\"; Azure Load Balancer, \"TCP reset and idle timeout\""},
		{"pools and connectors", "connections opened before the failover or switchover", "until they are used",
			"Connector/J: tcpKeepAlive=true, socketTimeout; go-sql-driver: keepalive is on, readTimeout; libmysqlclient: MYSQL_OPT_READ_TIMEOUT; a pool's test before use and maximum lifetime", "documentation of each"},
	}
}
