package lab

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"time"
)

// keepalivedServiceConfig is the baseline for the benchmarks of a service. Its script detects a
// stopped service as quickly as Baton does: it checks the port every 100 ms and needs two failures.
// VRRP version 3 allows an advert_int below one second. As with Baton, a node that recovers does
// not take the VIP back.
const keepalivedServiceConfig = `global_defs {
    router_id %[1]s
    vrrp_version 3
    script_user root
    enable_script_security
}
vrrp_script service_listens {
    script "/bin/bash -c ': 2>/dev/null </dev/tcp/127.0.0.1/%[2]d'"
    interval 0.1
    timeout 1
    fall 2
    rise 2
}
vrrp_instance service {
    state BACKUP
    nopreempt
    interface eth0
    virtual_router_id 61
    priority %[3]d
    advert_int %[4]g
    virtual_ipaddress {
        %[5]s/32 dev eth0
    }
    virtual_ipaddress_excluded {
        %[6]s/128 dev eth0
    }
    track_script {
        service_listens
    }
}
`

func (s *Service) configureKeepalived(node string) error {
	text := fmt.Sprintf(keepalivedServiceConfig, node, s.servicePorts()[0], keepalivedPriorities[slices.Index(s.DataNodes(), node)],
		cmp.Or(s.Service.AdvertInterval, time.Second).Seconds(), s.WriterVIPs()[0], s.WriterVIPs()[1])
	return writeFile(s.path(node, "keepalived.conf"), []byte(text), 0o600)
}

// keepalivedEventPattern matches the log lines in which keepalived starts, stops or changes its
// VRRP state.
var keepalivedEventPattern = regexp.MustCompile(`Entering \w+ STATE|Starting Keepalived|Stopped`)

// checkKeepalivedStates returns an error unless keepalived is in the state MASTER on one node, and
// in the state BACKUP on all others.
func (s *Service) checkKeepalivedStates() error {
	count := map[string]int{}
	for _, n := range s.DataNodes() {
		log, err := os.ReadFile(s.path(n, "keepalived.log"))
		if err != nil {
			return err
		}
		if events := keepalivedEventPattern.FindAll(log, -1); len(events) > 0 {
			count[string(events[len(events)-1])]++
		}
	}
	if count["Entering MASTER STATE"] != 1 || count["Entering BACKUP STATE"] != s.Servers-1 {
		return fmt.Errorf("want one MASTER and otherwise BACKUP, but the last events of keepalived are %v", count)
	}
	return nil
}
