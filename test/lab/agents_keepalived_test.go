package lab

import (
	"os"
	"regexp"
	"strconv"
	"testing"
)

func TestKeepalivedConfig_AssignsDescendingPriorities(t *testing.T) {
	o, err := Options{Manager: ManagerKeepalived, Servers: len(dataNodeNames)}.withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	o.Dir = t.TempDir() // set afterwards, because withDefaults limits the length of the path
	l := newLab(&Layout{Options: o, Secrets: newSecrets()})
	previous := 255 // reserved by VRRP for the owner of the address
	for _, node := range l.DataNodes() {
		if err := os.MkdirAll(l.path(node), 0o750); err != nil {
			t.Fatal(err)
		}
		if err := l.Agents.writeKeepalivedFiles(node); err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(l.path(node, "keepalived.conf"))
		match := regexp.MustCompile(`priority (\d+)`).FindSubmatch(text)
		if match == nil {
			t.Fatalf("%s has no priority: %v\n%s", node, err, text)
		}
		priority, _ := strconv.Atoi(string(match[1]))
		if priority < 1 || priority >= previous {
			t.Errorf("%s has the priority %d, want 1 to %d", node, priority, previous-1)
		}
		previous = priority
	}
}
