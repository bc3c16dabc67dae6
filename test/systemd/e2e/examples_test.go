package e2e_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/test/systemd"
)

// examplesVar has the examples tried that install clusters; `make examples` sets it.
const examplesVar = "BATON_STOCK_EXAMPLES"

const examples = "../../../docs/examples/"

// TestAnsible: a check changes nothing, a run makes a cluster, a second one changes nothing,
// and no password comes into a log.
func TestAnsible(t *testing.T) {
	h := exampleHosts(t, "python3", "python3-apt")
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(examples+"ansible")); err != nil {
		t.Fatal(err)
	}
	command(t, "cp", thePackage(t), filepath.Join(dir, "baton_amd64.deb"))
	command(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", filepath.Join(dir, "key"))
	key, err := os.ReadFile(filepath.Join(dir, "key.pub"))
	if err != nil {
		t.Fatal(err)
	}
	all(t, func(n string) error {
		_, err := h.Run(inTime(t), n, "mkdir -p -m 700 .ssh; echo '"+strings.TrimSpace(string(key))+"' >>.ssh/authorized_keys")
		return err
	})

	logs := ""
	play := func(words ...string) string {
		t.Helper()
		cmd := exec.CommandContext(inTime(t), "ip", append([]string{"netns", "exec", "baton-" + h.Name + "-" + systemd.ClientHost,
			"ansible-playbook", "-v", "-i", "inventory.yaml", "site.yaml"}, words...)...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "ANSIBLE_HOST_KEY_CHECKING=False", "ANSIBLE_PRIVATE_KEY_FILE=key", "ANSIBLE_NOCOLOR=1",
			"ANSIBLE_LOCAL_TEMP="+dir, "ANSIBLE_SSH_ARGS=-o UserKnownHostsFile=/dev/null -o ControlMaster=no")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("ansible-playbook %v: %v\n%s", words, err, out)
		}
		logs += string(out)
		return string(out)
	}

	play("--check")
	on(t, h, "db1", "! command -v baton && ! test -e /root/baton-shop")
	play()
	serves(t, h)
	for _, again := range []string{play(), play("--check")} {
		if strings.Count(again, "changed=0 ") != len(nodes) {
			t.Errorf("what is done already is done again:\n%s", again)
		}
	}

	for _, n := range nodes {
		logs += on(t, h, n, "journalctl --no-pager")
	}
	for _, n := range nodes {
		for _, secret := range strings.Fields(on(t, h, n, "cat /etc/baton/*.password; sed -n 2p /etc/baton/tls/"+n+".key")) {
			if strings.Contains(logs, secret) {
				t.Errorf("a secret of %s is in a log", n)
			}
		}
	}
}

// TestCloudInit: hosts that get the example as their user data become a cluster.
func TestCloudInit(t *testing.T) {
	h := exampleHosts(t, "cloud-init")
	download(t, h, thePackage(t))
	text, err := os.ReadFile(examples + "cloud-init/user-data.yaml")
	if err != nil {
		t.Fatal(err)
	}
	on(t, h, "db1", "dpkg-deb -x baton_1_amd64.deb /srv/baton; /srv/baton/usr/bin/baton init --cluster shop "+
		"--data db1=10.0.0.11 --data db2=10.0.0.12 --data db3=10.0.0.13 --address 10.0.0.50@eth0")
	files := map[string]string{}
	for _, n := range nodes {
		files[n] = on(t, h, "db1", "tar -C baton-shop/"+n+" -cz . | base64 -w0")
	}

	all(t, func(n string) error {
		mine := strings.NewReplacer("NODE_FILES", files[n], "https://packages.example.com/", "file:/srv/").Replace(string(text))
		file := filepath.Join(t.TempDir(), n)
		if err := os.WriteFile(file, []byte(mine), 0o600); err != nil {
			return err
		}
		if err := h.CopyFile(inTime(t), n, file, "/var/lib/cloud/seed/nocloud/user-data"); err != nil {
			return err
		}
		_, err := h.Run(inTime(t), n, `mv baton_1_amd64.deb /srv/baton_amd64.deb
			echo "instance-id: $(hostname)" >/var/lib/cloud/seed/nocloud/meta-data
			printf 'datasource_list: [NoCloud]\nnetwork: {config: disabled}\n' >/etc/cloud/cloud.cfg.d/99-test.cfg
			cloud-init schema --config-file /var/lib/cloud/seed/nocloud/user-data
			{ cloud-init init --local; cloud-init init; cloud-init modules --mode=config; } || true # there are no locales
			cloud-init modules --mode=final`)
		return err
	})
	serves(t, h)
}

// exampleHosts are hosts with more packages of Debian's, as clouds and administrators have
// them there.
func exampleHosts(t *testing.T, packages ...string) *systemd.Hosts {
	t.Helper()
	if os.Getenv(examplesVar) == "" {
		t.Skip("one of the rarer cases: make examples tries it")
	}
	h := hosts(t, systemd.Bookworm, nodes...)
	dir := t.TempDir()
	command(t, "mkdir", filepath.Join(dir, "partial"))
	command(t, "apt-get", append([]string{"-y", "-o", "Dir::State::status=" + h.Image + "/var/lib/dpkg/status",
		"-o", "Dir::Cache::archives=" + dir, "--no-install-recommends", "--download-only", "install"}, packages...)...)
	debs, err := filepath.Glob(filepath.Join(dir, "*.deb"))
	if err != nil || len(debs) == 0 {
		t.Fatalf("no packages: %v", err)
	}

	all(t, func(n string) error {
		for _, d := range debs {
			if err := h.CopyFile(inTime(t), n, d, "/srv/packages/"+filepath.Base(d)); err != nil {
				return err
			}
		}
		_, err := h.Run(inTime(t), n,
			"DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends /srv/packages/*.deb")
		return err
	})
	return h
}

// command runs a program of this machine.
func command(t *testing.T, name string, args ...string) {
	t.Helper()
	var out bytes.Buffer
	cmd := exec.CommandContext(inTime(t), name, args...)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Run(); err != nil {
		t.Fatalf("%s: %v\n%s", name, err, out.String())
	}
}
