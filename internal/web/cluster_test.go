package web

import (
	"bufio"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/config/installed"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/auth"
)

func TestOverview_ShowsHealthThenProblemsThenTopology(t *testing.T) {
	for name, tt := range map[string]struct {
		snapshot api.Snapshot
		inOrder  []string
		never    string
	}{
		"healthy": {apitest.HealthyCluster(), []string{"<title>Healthy · shop", "icon-healthy.svg", `data-primary="db1"`, `data-route="10.77.0.50" data-target="db1"`,
			`data-node="db1" data-role="primary" data-state="ok"`, "10.77.0.11", "MariaDB 10.11.6", "0-1-4711",
			`data-edge="db2" data-source="db1" data-state="replicating"`, "Semi-sync", "Caught up", `data-edge="db3"`, "Lag 0.9 s"}, "data-problem"},
		"one host down": {apitest.OneHostDown(), []string{"<title>Degraded (", "icon-degraded.svg", `data-problem="node-unreachable"`, `data-nodes="db3"`,
			`data-edge="db3" data-source="db1" data-state="unknown"`, "Unreachable since", `datetime="2026-03-01T03:09:00Z"`}, `data-target="db3" href="do?kind=switchover`},
		"replicas broken": {apitest.ReplicasBroken(), []string{"<title>Degraded (", `data-nodes="db2 db3"`, "error 1062", `data-state="broken"`,
			`data-node="db2" data-role="replica" data-state="failed"`}, "data-takes"},
		"paused with a dead primary": {apitest.PausedWithPrimaryDown(), []string{"<title>Down (", "icon-down.svg", `data-primary=""`,
			"Primary db1 has been unreachable for 8 s.", "Automatic failover is paused.", "Fail over to db2", `data-problem="primary-down"`,
			`data-node="db1" data-role="primary" data-state="unreachable"`}, "would take over"},
		"quorum lost": {apitest.QuorumLost(), []string{"<title>Quorum lost", "icon-down.svg", `data-quorum="false"`, "db2 shows the last state that it knows",
			`data-node="db1"`, `data-node="db2"`}, "data-action"},
	} {
		t.Run(name, func(t *testing.T) {
			_, at, tokens := startWithTokens(t, tt.snapshot)
			page := mustGet(t, at+"/", tokens[auth.Operator])
			wantInOrder(t, page, tt.inOrder...)
			for _, unwanted := range []string{tt.never, "`", "%!"} {
				if strings.Contains(page, unwanted) {
					t.Errorf("the page has %q:\n%s", unwanted, page)
				}
			}
		})
	}
}

func TestOverview_OmitsAWaitWithoutAReason(t *testing.T) {
	s := apitest.PausedWithPrimaryDown()
	s.Waiting = []api.WaitCondition{{Node: "db2", Detail: "paused: replication is left unchanged"}}
	_, at := startSite(t, s, nil)
	if page := mustGet(t, at+"/", ""); strings.Contains(page, "In progress") || strings.Contains(page, "The cluster is healthy") {
		t.Errorf("the page shows the wait:\n%s", page)
	}
}

func TestNodePage_ShowsDetailsAndOwnProblems(t *testing.T) {
	_, at, tokens := startWithTokens(t, apitest.ReplicasBroken())
	page := mustGet(t, at+"/node?name=db2", tokens[auth.Viewer])
	wantInOrder(t, page, `data-node="db2"`, `data-problem="replication-broken"`, "0-1-4000", "Transactions behind", "711", "error 1062", "10.77.0.12")
	if strings.Contains(page, `data-problem="ack-set-empty"`) || !strings.Contains(page, `data-effect="ack-set-empty"`) {
		t.Errorf("the page must show the problem of the primary only as an effect:\n%s", page)
	}
}

func TestConfirmationDialog_ShowsActionOrWhyItIsRefused(t *testing.T) {
	for name, tt := range map[string]struct {
		snapshot api.Snapshot
		query    string
		inOrder  []string
	}{
		"switchover": {apitest.HealthyCluster(), "switchover&to=db3", []string{"db2 (recommended)", "db1 finishes", `class="solid">Switch over to db3`}},
		"failover of a dead primary": {apitest.PausedWithPrimaryDown(), "failover", []string{"data-dialog", "Primary db1 has been unreachable for 8 s.",
			`value="db2"`, `value="db3"`, "No acknowledged write would be lost.", `danger">Fail over to db2`}},
		"switchover to the primary": {apitest.HealthyCluster(), "switchover&to=db1", []string{"db1 is not a candidate", " disabled>"}},
		"no quorum":                 {apitest.QuorumLost(), "pause", []string{"This operation is not possible now.", " disabled>"}},
	} {
		t.Run(name, func(t *testing.T) {
			_, at, tokens := startWithTokens(t, tt.snapshot)
			wantInOrder(t, mustGet(t, at+"/do?kind="+tt.query, tokens[auth.Operator]), tt.inOrder...)
		})
	}
}

func TestHistory_ShowsNoOutageUntilTheFailoverHasEnded(t *testing.T) {
	s := apitest.HealthyCluster()
	s.History = []timeline.Switch{{Epoch: 8, Kind: timeline.KindFailover, From: "db1", Took: timeline.Millis(17 * time.Millisecond)}}
	c, at := startSite(t, s, nil)
	if page := mustGet(t, at+"/switches", ""); strings.Contains(page, "17 ms") || !strings.Contains(page, "In progress") {
		t.Errorf("during the failover:\n%s", page)
	}
	s.History = []timeline.Switch{{Epoch: 8, Kind: timeline.KindFailover, From: "db1", To: "db2", Ended: true, Took: timeline.Millis(762 * time.Millisecond)}}
	c.SetSnapshot(s)
	wantInOrder(t, mustGet(t, at+"/switches", ""), `data-switch="8"`, "db2", "762 ms")

	s.History = slices.Clone(s.History)
	s.History[0].Interruptions = []timeline.Interruption{{Node: "db2", At: "2026-03-01T02:58:07Z", Took: timeline.Millis(20 * time.Second),
		Reason: cluster.WritesLocked, Detail: "held by backup"}}
	c.SetSnapshot(s)
	page := mustGet(t, at+"/switches", "")
	if wantInOrder(t, page, "data-interruption", "db2", "20.00 s", "holds a lock"); strings.Contains(page, "held by") {
		t.Error("the page shows the holder of a lock without a login")
	}
}

func TestHistory_ListsRejoins(t *testing.T) {
	s := apitest.HealthyCluster()
	s.History = []timeline.Switch{{Epoch: 8, Kind: timeline.KindFailover, Rejoins: []timeline.Rejoin{
		{Node: "db1", Method: cluster.RejoinRewind, Outcome: timeline.OutcomeFailed, Detail: "app.orders differs"},
		{Node: "db1", Method: cluster.RejoinReclone, Donor: "db3", RequestedBy: "alice", Outcome: timeline.OutcomeOK},
		{Node: "db3", Method: cluster.RejoinRewind}}}}
	_, at, tokens := startWithTokens(t, s)
	wantInOrder(t, mustGet(t, at+"/switches", tokens[auth.Viewer]), "Rewinds and reclones", "Not finished",
		"db3 →", "reclone", "alice", "Done", "rewind", "Automatic", "Failed", "app.orders differs")
	if page := mustGet(t, at+"/switches", ""); strings.Contains(page, "alice") || strings.Contains(page, "app.orders") {
		t.Error("the page shows free text without a login")
	}
}

func TestSwitchPage_ShowsDataLossBesideOutage(t *testing.T) {
	c, at, tokens := startWithTokens(t, apitest.HealthyCluster())
	electing := cluster.Record{Epoch: 8, Phase: cluster.PhaseElecting, Previous: "db1", Reason: cluster.LeaseExpired}
	c.SetHistory([]timeline.NodeTimeline{{Node: "db1", Epoch: 8, LostWrites: "0-1-9",
		Observations: []timeline.ClusterRecordObservation{{Rev: 1, Record: timeline.SummarizeClusterRecord(electing)}}}})
	wantInOrder(t, mustGet(t, at+"/switch?epoch=8", tokens[auth.Viewer]), "Write outage", "Data loss", "may have seen 0-1-9 commit", "Timeline")
}

func TestClusterPage_ShowsRemedyBeforeRecoveryCommand(t *testing.T) {
	_, at := startSite(t, apitest.QuorumLost(), func(*Options) {})
	wantInOrder(t, mustGet(t, at+"/", ""), `class="banner"`, "<h2>Problems</h2>", "repair the network", "<details>", "This host has no quorum", "baton recover --lost", "Topology")
}

func TestCommands_SelectTheClusterOnASharedHost(t *testing.T) {
	shop := installed.Cluster{Name: "shop", File: installed.ConfigFileOf("shop")}
	for want, all := range map[string]installed.Clusters{
		"<code>baton recover --lost-site a":                {shop},
		"<code>baton --cluster shop recover --lost-site a": {{Name: "crm"}, shop},
	} {
		_, at := startSite(t, apitest.TwoDistantSites(), func(o *Options) { o.InstalledClusters = func() installed.Clusters { return all } })
		for deadline := time.Now().Add(time.Minute); !strings.Contains(mustGet(t, at+"/", ""), want); { // The list is loaded in the background.
			if time.Now().After(deadline) {
				t.Fatalf("with the clusters %v, the page lacks %q", all, want)
			}
		}
	}
}

func TestEventStream_SendsChangesAndHeartbeatsWithTheDataAge(t *testing.T) {
	c, at := startSite(t, apitest.HealthyCluster(), func(o *Options) {
		o.Now = func() time.Time {
			return apitest.WallTime().Add(4*time.Second + apitest.HealthyCluster().Settings.PollInterval())
		}
	})
	resp, err := (&http.Client{Timeout: time.Minute}).Get(at + "/live?page=node&name=db2")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	stream := bufio.NewReader(resp.Body)
	readUntil := func(want string) (text string) {
		t.Helper()
		for !strings.Contains(text, want) {
			line, err := stream.ReadString('\n')
			if err != nil {
				t.Fatalf("waiting for %q: %v, after:\n%s", want, err, text)
			}
			text += line
		}
		return text
	}

	const heartbeat = `"age":4000}`
	wantInOrder(t, readUntil(heartbeat), "event: node", "Replicating", "event: status", "Healthy", "event: heartbeat")
	if second := readUntil(heartbeat); strings.Count(second, "event:") != 1 {
		t.Errorf("unchanged sections were sent again:\n%s", second)
	}
	c.SetSnapshot(apitest.ReplicasBroken())
	readUntil("Degraded")
}

func TestFirstPageLoad_IsSmallerThan150kB(t *testing.T) {
	c, at, tokens := startWithTokens(t, apitest.ReplicasBroken())
	c.FillSeries()
	page := mustGet(t, at+"/", tokens[auth.Operator])
	wantInOrder(t, page, `data-chart="lag"`, "data-mark", `data-chart="writes"`, `data-chart="connections"`)
	files, err := staticFS.ReadDir("files")
	if err != nil {
		t.Fatal(err)
	}
	size := len(page)
	for _, f := range files {
		size += len(mustGet(t, at+"/files/"+f.Name(), ""))
	}
	if t.Logf("the first view has %d bytes", size); size > 150_000 {
		t.Error("the first view is too large")
	}
}

func TestClusterPage_ShowsStepsButNoProtocolTermsOutsideDetails(t *testing.T) {
	folded, tags := regexp.MustCompile(`(?s)<details>.*?</details>`), regexp.MustCompile(`<[^>]*>`)
	for step, s := range map[string]api.Snapshot{"SHOW REPLICA STATUS": apitest.ReplicasBroken(), "systemctl start baton": apitest.BrokenCluster(), "baton resume": apitest.PausedWithPrimaryDown()} {
		_, at, tokens := startWithTokens(t, s)
		text := tags.ReplaceAllString(folded.ReplaceAllString(mustGet(t, at+"/", tokens[auth.Viewer]), ""), "")
		if term := regexp.MustCompile(`(?i)promise|ack.set|epoch marker`).FindString(text); term != "" || !strings.Contains(text, step) {
			t.Errorf("want %q, and not %q:\n%s", step, term, text)
		}
	}
}
