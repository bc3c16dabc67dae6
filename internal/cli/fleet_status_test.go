package cli

import (
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	etcdserver "go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/coord/store"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/fleet/fleettest"
	"github.com/baton-db/baton/internal/platform/auth"
)

// pausedWithMarkup returns a healthy cluster that was paused with markup as the reason.
func pausedWithMarkup() api.Snapshot {
	s := apitest.HealthyCluster()
	s.Record.Paused = &cluster.Pause{By: "ann", Why: markup}
	return apitest.WithDecisionInput(s)
}

func TestFleetStatus_ListsWorstClusterFirst(t *testing.T) {
	f := fleettest.New(t)
	shop := apitest.HealthyCluster()
	fact := shop.Facts["db2"]
	fact.Value.Server.Version += "-MariaDB-log"
	shop.Facts["db2"] = fact
	f.Add("shop", shop)
	f.Add("edge", apitest.HealthyService())
	f.Add("crm", pausedWithMarkup())
	f.Add("billing", apitest.BrokenCluster())
	dropConnections(f.Add("search", apitest.HealthyCluster()).Agent)

	got := execFleet(t, "status", "--fleet", f.WriteFile())
	table, _, _ := strings.Cut(got.stdout, "\n\n")
	const want = `CLUSTER  HEALTH    STATE     FAILOVER      PRIMARY    SITE  NODES  LAG    SERVER   BATON   LAST SWITCH
billing  critical  electing  not-possible  last: db1  a     2/4    -      10.11.6  v0.1.0  failover 2026-03-01T02:58:07Z, 140 ms
search   unknown   unknown   -             -          -     -      -      -        -       -
crm      warning   steady    not-possible  db1        a     4/4    900ms  10.11.6  v0.1.0  failover 2026-03-01T02:58:07Z, 140 ms
edge     ok        steady    ready         lb1        -     3/3    -      service  v0.1.0  failover 2026-03-01T02:58:07Z, 140 ms
shop     ok        steady    ready         db1        a     4/4    900ms  10.11.6  v0.1.0  failover 2026-03-01T02:58:07Z, 140 ms`
	if table != want || got.code != exitFailed {
		t.Errorf("exit code %d, table:\n%s", got.code, table)
	}
	wantContains(t, got.stdout, "  billing: db1: node-unreachable", "    effect  the election needs", "  search: the baton agent does not respond",
		`  crm: paused: by ann: =1+1,"<script>x</script>"'); DROP TABLE t; -- \ [2J 库`, "5 in total: 2 ok, 1 warning, 1 unknown, 1 critical")
	if strings.Contains(got.stdout, "\x1b") {
		t.Errorf("the output has a control sequence: %q", got.stdout)
	}
	if got := execFleet(t, "status", "--fleet", f.WriteFile(), "--cluster", "shop,edge"); got.code != exitOK {
		t.Errorf("healthy clusters: %+v", got)
	}
}

func TestFleetStatus_FiltersKeepClustersThatCannotBeEvaluated(t *testing.T) {
	f := fleettest.New(t)
	elsewhere := apitest.HealthyCluster()
	for i, n := range elsewhere.Settings.Nodes {
		elsewhere.Settings.Nodes[i].Site = "c"
		elsewhere.Addresses.Hosts[n.Name] = netip.AddrFrom4([4]byte{10, 77, 3, byte(i)})
	}
	f.Add("shop", apitest.HealthyCluster(), "tier=gold", "team=a")
	f.Add("crm", elsewhere, "tier=gold")
	dropConnections(f.Add("down", apitest.HealthyCluster(), "tier=silver").Agent)
	simulateEarlierVersion(f.Add("old", apitest.HealthyCluster()).Agent)
	file := f.WriteFile()

	for args, want := range map[string]string{
		"--site b":                         "down=unknown old=ok shop=ok",
		"--site c":                         "down=unknown crm=ok",
		"--host 10.77.0.12":                "down=unknown old=ok shop=ok",
		"--host 10.77.3.1":                 "down=unknown crm=ok",
		"--host 10.77.0.12 --site b":       "down=unknown",
		"--label tier=gold":                "crm=ok shop=ok",
		"--label tier=gold --label team=a": "shop=ok",
		"--label tier=silver --site c":     "down=unknown",
		"--label tier=bronze":              "",
	} {
		if got := healthList(readFleetStatus(t, append(strings.Fields(args), "--fleet", file)...)); got != want {
			t.Errorf("%s: got %q, want %q", args, got, want)
		}
	}
	if got := execFleet(t, "status", "--fleet", file, "--label", "tier=bronze"); got.code != exitFailed {
		t.Errorf("a filter without a match must not look healthy: %+v", got)
	}

	// Without a token, an agent of an earlier version reveals no addresses.
	content, _ := os.ReadFile(file)
	writeFleetTestFile(t, file, strings.Replace(string(content), "token_file: fleet.token", "", 1))
	r := readFleetStatus(t, "--fleet", file, "--host", "10.77.3.1")
	if got := healthList(r); got != "down=unknown old=warning crm=ok" {
		t.Fatalf("without a token: %s", got)
	}
	wantContains(t, r.Clusters[1].Attention[0].Detail, "unknown whether the cluster has a node on 10.77.3.1")
}

func TestFleetStatus_ReportsInvalidInputForEachCluster(t *testing.T) {
	f := fleettest.New(t)
	good := f.Add("good", apitest.HealthyCluster())
	add := func(name string) *fleettest.Cluster { return f.Add(name, apitest.HealthyCluster()) }
	wrongCA := add("wrong-ca")
	wrongCA.AddAgent(apitest.HealthyCluster())
	dropConnections(wrongCA.Agent)
	wrongCA.Entry.CA = good.Entry.CA
	add("no-ca").Entry.CA = filepath.Join(f.Dir, "missing.crt")
	add("shop").Entry.Name = "wrong-name"
	add("twin")
	add("twin")
	expired := add("expired")
	secret, _, err := expired.Server.Tokens.Add(t.Context(), "short", auth.Viewer, "root", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	expired.Entry.TokenFile = writeFleetTestFile(t, filepath.Join(f.Dir, "expired.token"), secret)
	expired.AdvanceClock(2 * time.Hour)
	first, second := add("vip-a"), add("vip-b")
	s := second.Snapshot()
	s.Addresses.Readers = []netip.Addr{first.VIP()}
	second.SetSnapshot(s)

	r := readFleetStatus(t, "--fleet", f.WriteFile())
	if got := healthList(r); got != "vip-a=critical vip-b=critical expired=unknown no-ca=unknown twin=unknown twin=unknown wrong-ca=unknown wrong-name=unknown good=ok" {
		t.Fatal(got)
	}
	for i, want := range []string{first.VIP().String() + " is also a VIP of vip-b", "is also a VIP of vip-a", "this token has expired", "missing.crt: no such file",
		"2 clusters have the name twin (" + f.Dir + "/fleet.yaml:", "2 clusters have the name twin", "is not trusted", "belongs to cluster shop"} {
		wantContains(t, r.Clusters[i].Attention[0].Detail, want)
	}
}

func TestFleetStatus_PrefersAgentThatReachesTheStore(t *testing.T) {
	f := fleettest.New(t)
	failedOver := apitest.HealthyCluster()
	failedOver.Record.Epoch, failedOver.Record.Primary = 9, "db2"
	partitioned := f.Add("partitioned", apitest.StoreUnreachable())
	majority := partitioned.AddAgent(failedOver)
	frozen := f.Add("frozen", apitest.HealthyCluster())
	frozen.AddAgent(apitest.HealthyCluster())
	frozen.Hang()
	f.Add("minority", apitest.StoreUnreachable())

	r := readFleetStatus(t, "--fleet", f.WriteFile())
	if got := healthList(r); got != "partitioned=critical minority=unknown frozen=ok" {
		t.Fatal(got)
	}
	if c := r.Clusters[0]; c.Primary != "db2" || c.Epoch != 9 || c.URL != majority.URL+"/" {
		t.Errorf("the state is not that of the majority: %+v", c)
	}
	if c := r.Clusters[1]; c.Primary != "" || c.State != "unknown" {
		t.Errorf("the last state of a partitioned agent is shown as current: %+v", c)
	}
}

func TestFleetStatus_PrefersRecoveredClusterToLostSite(t *testing.T) {
	recovered, fenced, unaware := apitest.HealthyCluster(), apitest.HealthyCluster(), apitest.HealthyCluster()
	recovered.Record.Epoch = 1_000_001
	fenced.Record = cluster.Record{Epoch: 1_000_000, Phase: cluster.PhaseFencing, Reason: cluster.Superseded}
	delete(unaware.Facts, "db2")
	f := fleettest.New(t)
	f.Add("fenced", fenced).AddAgent(recovered)
	f.Add("unaware", unaware).AddAgent(recovered)
	f.Add("alone", fenced)

	for _, c := range readFleetStatus(t, "--fleet", f.WriteFile(), "--agent-timeout", "1m").Clusters {
		if c.Name != "alone" && c.Epoch != recovered.Record.Epoch {
			t.Errorf("the state is that of the lost site: %+v", c)
		}
		if c.Name == "alone" && (c.State != "unknown" || c.Attention[0].Reason != cluster.Superseded) {
			t.Errorf("the state of a superseded agent is shown as current: %+v", c)
		}
	}
	if got := execFleet(t, "export", "--fleet", f.WriteFile(), "--cluster", "alone"); strings.Contains(got.stdout, "healthy") {
		t.Errorf("the export has rows from a superseded agent:\n%s", got.stdout)
	}
}

func TestFleetStatus_ShowsHangingClusterAsUnknown(t *testing.T) {
	f := fleettest.New(t)
	f.Add("shop", apitest.HealthyCluster()).Hang()
	got := execFleet(t, "status", "--fleet", f.WriteFile(), "--agent-timeout", "100ms")
	wantContains(t, got.stdout, "shop     unknown", "does not respond on https://127.0.0.1:", "within 100ms")
}

func TestFleetStatus_ReadsLocalSockets(t *testing.T) {
	f := fleettest.New(t)
	f.Add("shop", apitest.HealthyCluster())
	f.Add("edge", apitest.HealthyService())
	writeFleetTestFile(t, filepath.Join(f.Dir, "dead.sock"), "")
	if got := healthList(readFleetStatus(t, "--sockets", f.Dir)); got != "dead=unknown edge=ok shop=ok" {
		t.Error(got)
	}
	labels := writeFleetTestFile(t, filepath.Join(f.Dir, "labels.yaml"), "clusters: [{name: shop, labels: {tier: 1}}, {name: gone, labels: {tier: 1}}]")
	if got := healthList(readFleetStatus(t, "--sockets", f.Dir, "--fleet", labels, "--label", "tier=1")); got != "gone=unknown shop=ok" {
		t.Errorf("with labels from a file: %s", got)
	}
}

// startSharedEtcd starts a real etcd on a unix socket.
func startSharedEtcd(t *testing.T, dir string) (endpoint string) {
	t.Helper()
	cfg := etcdserver.NewConfig()
	cfg.Dir, cfg.TickMs, cfg.ElectionMs, cfg.UnsafeNoFsync = filepath.Join(dir, "etcd"), 20, 200, true
	cfg.ListenClientUrls = []url.URL{{Scheme: "unix", Path: filepath.Join(dir, "etcd-client")}}
	cfg.ListenPeerUrls = []url.URL{{Scheme: "unix", Path: filepath.Join(dir, "etcd-peer")}}
	cfg.AdvertiseClientUrls, cfg.AdvertisePeerUrls = cfg.ListenClientUrls, cfg.ListenPeerUrls
	cfg.InitialCluster, cfg.ZapLoggerBuilder = cfg.InitialClusterFromName(cfg.Name), etcdserver.NewZapLoggerBuilder(zap.NewNop())
	server, err := etcdserver.StartEtcd(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Close)
	<-server.Server.ReadyNotify()
	return cfg.ListenClientUrls[0].String()
}

func TestFleetStatus_DiscoversClustersInSharedEtcd(t *testing.T) {
	f := fleettest.New(t)
	endpoint := startSharedEtcd(t, f.Dir)
	backend, err := store.Dial(store.DialOptions{Endpoints: []string{endpoint}})
	if err != nil {
		t.Fatal(err)
	}
	defer backend.Close()
	for name, agentURL := range map[string]string{"shop": f.Add("shop", apitest.HealthyCluster()).URL, "old": ""} {
		fact := apitest.HealthyCluster().Facts["db1"].Value
		fact.AgentURL = agentURL
		if _, err := store.New(backend, name, store.Options{}).PutNodeFact(t.Context(), fact); err != nil {
			t.Fatal(err)
		}
	}
	r := readFleetStatus(t, "--etcd", endpoint, "--ca", filepath.Join(f.Dir, "{cluster}-0.crt"), "--token-file", filepath.Join(f.Dir, "fleet.token"))
	if got := healthList(r); got != "old=unknown shop=ok" {
		t.Fatal(got)
	}
	wantContains(t, r.Clusters[0].Attention[0].Detail, "no agent has published its address")

	r = readFleetStatus(t, "--etcd", endpoint+"-missing", "--agent-timeout", "50ms", "--label", "tier=gold")
	if got := healthList(r); got != "(etcd)=unknown" {
		t.Errorf("with an unreachable etcd: %s", got)
	}
}

func TestFleetStatus_RejectsInvalidFileAndFlags(t *testing.T) {
	f := fleettest.New(t)
	shop := f.Add("shop", apitest.HealthyCluster())
	file := writeFleetTestFile(t, filepath.Join(f.Dir, "bad.yaml"), `tokenfile: x
clusters:
  - {name: Shop, agents: [db1]}
  - name: crm
    agents: 10.0.0.1:7482
  - {name: edge, agents: ["https://ann:secret@10.0.0.1:7482"], labels: {a-b: c}}
http: {listen: here, tls: {ca: ca.crt}}
catalogue: {table: "a b"}
`)
	got := execFleet(t, "status", "--fleet", file)
	wantContains(t, got.stderr, `bad.yaml:1: unknown key "tokenfile"; the valid keys here are ca, token_file,`, `bad.yaml:3: "Shop" is not a cluster name`,
		`bad.yaml:3: "db1" is not the address of an agent`, "bad.yaml:5: expected a list", "bad.yaml:6: the address of the agent on 10.0.0.1:7482 contains a user",
		`bad.yaml:6: "a-b" is not a label name`, "http.listen", "http.tls", "set either cluster or address", "catalogue.table", "catalogue.user")
	if got.code != exitUsage || strings.Contains(got.stderr, "secret") {
		t.Errorf("%+v", got)
	}

	writeFleetTestFile(t, filepath.Join(f.Dir, "windows.token"), "\ufeff"+fleettest.Token+"\r\n")
	writeFleetTestFile(t, file, "\ufefftoken_file: windows.token\r\nclusters:\r\n  - name: shop\r\n    ca: shop-0.crt\r\n    agents: ["+strings.TrimPrefix(shop.URL, "https://")+"]")
	if got := execFleet(t, "status", "--fleet", file); got.code != exitOK {
		t.Errorf("a file with a BOM and CRLF: %+v", got)
	}
	for args, want := range map[string]string{
		"--cluster shpo": "the fleet has no cluster shpo", "--host db1": "is not an IP address", "--label gold": "is not a label", "--site=": "--site is empty",
		"--server https://127.0.0.1:1": "does not take --server", "--agent-timeout 0s": "must be positive", "--fleet " + f.Dir + "/none": "baton fleet add",
		"--fleet " + writeFleetTestFile(t, f.Dir+"/empty", "# nothing\n"):               "the fleet has no clusters",
		"--fleet " + writeFleetTestFile(t, f.Dir+"/tab", "clusters:\n\t- name: shop\n"): "tab:2: the line is indented with a tab",
	} {
		got := execFleet(t, append([]string{"status", "--fleet", file}, strings.Fields(args)...)...)
		if wantContains(t, got.stderr, want); got.code != exitUsage {
			t.Errorf("%s: exit code %d", args, got.code)
		}
	}
}

func TestFleetWatch_PrintsClustersThatChange(t *testing.T) {
	f := fleettest.New(t)
	shop := f.Add("shop", apitest.HealthyCluster())
	w := startCommand(t, &Env{}, "fleet", "status", "--watch", "--interval", "10ms", "--agent-timeout", "1m", "--fleet", f.WriteFile())
	wantContains(t, w.nextLine(), "shop: ok, steady on db1, epoch 7, failover ready")
	f.Add("edge", apitest.HealthyService())
	f.WriteFile()
	wantContains(t, w.nextLine(), "edge: ok, steady on lb1")
	dropConnections(shop.Agent)
	wantContains(t, w.nextLine(), "shop: unknown: the baton agent does not respond")
	w.stop()
	for w.out.Scan() {
		wantContains(t, w.out.Text(), "shop: unknown")
	}
	if code := <-w.ended; code != int(exitOK) {
		t.Errorf("exit code %d after an interrupt", code)
	}
}

func TestFleetWatch_KeepsWorstClustersOnTheScreen(t *testing.T) {
	f := fleettest.New(t)
	for _, name := range strings.Fields("a b c d e f g h i j k l") {
		f.Add(name, apitest.HealthyCluster())
	}
	f.Add("z", apitest.BrokenCluster())
	const height = 14
	w := startCommand(t, &Env{IsTerminal: true, noColor: true, height: func() int { return height }},
		"fleet", "status", "--watch", "--agent-timeout", "1m", "--fleet", f.WriteFile())
	screen := w.nextLine()
	for !strings.Contains(screen, "13 in total") {
		screen += "\n" + w.nextLine()
	}
	wantContains(t, screen, clearScreen, "\nz        critical", "more lines)", "z: paused")
	if lines := strings.Count(screen, "\n") + 1; lines >= height {
		t.Errorf("%d lines do not fit on the screen:\n%s", lines, screen)
	}
}

func TestFleetStatus_ShowsAgeAndCommandsOfEachRootCause(t *testing.T) {
	f := fleettest.New(t)
	paused := apitest.HealthyCluster()
	paused.Record.Paused = &cluster.Pause{By: "ann", At: apitest.WallTime().Add(-12 * time.Minute).Format(time.RFC3339)}
	crm := f.Add("crm", apitest.WithDecisionInput(paused))
	second := apitest.OneHostDown()
	second.Unit = "baton@billing.service"
	f.Add("billing", second)
	f.Add("lost", apitest.QuorumLost())
	f.Add("shop", apitest.HealthyCluster())

	got := execFleet(t, "status", "--fleet", f.WriteFile()).stdout
	wantContains(t, got, "last: db1",
		"  crm: paused: by ann (began 12m0s ago)\n    repair  baton --cluster crm resume  # on db1: enables",
		"    repair  systemctl start baton@billing  # on ",
		"    last-resort  baton --cluster lost recover --lost")
	if strings.Count(got, "  billing: ") != 1 || strings.Count(got, "  lost: ") != 1 || strings.Contains(got, "  shop: ") {
		t.Errorf("want each root cause once:\n%s", got)
	}
	if c := readFleetStatus(t, "--fleet", f.WriteFile(), "--cluster", "lost").Clusters[0]; c.Primary != "" || c.LastPrimary != "db1" ||
		len(c.Attention) != 1 || c.Problems[0].Since == "" || len(c.Problems[0].Next) == 0 {
		t.Errorf("got %+v", c)
	}

	// The command for a local agent works on the fleet's host.
	pasted := regexp.MustCompile(`repair  baton (resume.*)`).FindStringSubmatch(execFleet(t, "status", "--sockets", f.Dir, "--cluster", "crm").stdout)
	if pasted == nil {
		t.Fatal("no command for the local agent")
	}
	if out, err := exec.CommandContext(t.Context(), "sh", "-c", `exec "$0" `+pasted[1], os.Args[0]).CombinedOutput(); err != nil {
		t.Errorf("%s: %v: %s", pasted[1], err, out)
	}
	if crm.Snapshot().Record.Paused != nil {
		t.Error("the printed command has not resumed the cluster")
	}
}
