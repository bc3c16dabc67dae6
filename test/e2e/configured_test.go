package e2e_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/auth"
	"github.com/baton-db/baton/test/lab"
)

// Markers are planted in the configuration and the data, and searched for in the output.
const (
	secretMarker   = "MARKED-SECRET"    // must appear nowhere
	rowMarker      = "MARKED-ROW"       // must appear nowhere
	freeTextMarker = "MARKED-FREE-TEXT" // for viewers, not for anonymous callers
)

// TestAccessSecretsAndSwitchoverSettings runs agents with authentication, hooks, checks and
// endpoints configured, and with a marker in every secret.
func TestAccessSecretsAndSwitchoverSettings(t *testing.T) {
	t.Parallel()
	inOneLab(t, lab.Options{},
		labCheck{"configure", configureAccessAndHooks},
		labCheck{"roles are enforced", rolesAreEnforced},
		labCheck{"a revoked token ends on every node", revokedTokenEndsOnEveryNode},
		labCheck{"a token needs TLS", tokenNeedsTLS},
		labCheck{"wrong tokens block one address", wrongTokensBlockOneAddress},
		labCheck{"client certificates give roles", clientCertificatesGiveRoles},
		labCheck{"only a named proxy is trusted", onlyNamedProxyIsTrusted},
		labCheck{"an OpenID Connect login gives a role", openIDLoginGivesRole},
		labCheck{"only root redirects secrets", onlyRootRedirectsSecrets},
		labCheck{"a hook delays a switchover", hookDelaysSwitchover},
		labCheck{"a scheduled switchover runs at its time", scheduledSwitchoverRuns},
		labCheck{"a hook vetoes a switchover", hookVetoesSwitchover},
		labCheck{"no secret or row value leaks", noSecretOrRowLeaks},
		labCheck{"a never node is not promoted", neverNodeIsNotPromoted},
	)
}

func fixtureFile(l *lab.Lab, name string) string { return filepath.Join(l.Dir, "fixtures", name) }

// configureAccessAndHooks adds the settings to every node and restarts the agents. db1 has a
// login provider and trusts db2 as a proxy; db3 requires client certificates.
func configureAccessAndHooks(t *testing.T, l *lab.Lab) {
	type block = map[string]any
	noError(t, os.Mkdir(fixtureFile(l, ""), 0o700))
	file := func(name, content string) string {
		noError(t, os.WriteFile(fixtureFile(l, name), []byte(content), 0o600))
		return fixtureFile(l, name)
	}
	script := func(text string) []string { return []string{"sh", "-c", "cd " + fixtureFile(l, "") + "; " + text} }
	const printSecrets = "cat *.secret ../secrets/agent.password ../secrets/repl.password ../secrets/probe.password; echo " + freeTextMarker
	// The server's error quotes the value, which the statement itself does not contain.
	quotesRow := fmt.Sprintf("SELECT EXTRACTVALUE('<a/>', CONCAT('!', UNHEX('%x')))", rowMarker)
	writeWebCertificates(t, l)
	loginSecret := file("login.secret", secretMarker+"-login\n")
	webhookSecret := file("webhook.secret", secretMarker+"-webhook\n")

	for _, n := range l.Nodes() {
		text, err := os.ReadFile(l.ConfigFile(n))
		noError(t, err)
		var c block
		noError(t, yaml.Unmarshal(text, &c))
		c["hooks"] = []block{
			{"name": "delay", "wait": true, "before": []string{"handoff"}, "on": "old", "limit": "59s",
				"command": script("touch started; while [ -e hold ]; do sleep 0.1; done")},
			{"name": "veto", "veto": true, "before": []string{"handoff"}, "on": "old", "command": script(printSecrets + "; [ ! -e veto ]")},
		}
		c["endpoints"] = []block{
			{"name": "centre", "webhook": block{"url": "http://127.0.0.1:1/?token=" + secretMarker, "secret_file": webhookSecret,
				"headers": []string{"X-Api-Key: " + secretMarker}}},
			{"name": "proxy", "template": block{"source": file("template", "{{.Value}}"), "file": fixtureFile(l, n+".conf"),
				"check": script(printSecrets + "; false")}},
		}
		c["health"] = block{"every": "1s", "prometheus": []block{
			{"name": "load", "url": "http://baton:" + secretMarker + "@127.0.0.1:1", "query": "up", "below": 1}}}
		c["server"].(block)["business"] = block{"read": quotesRow, "write": quotesRow}
		listener := c["http"].(block)
		listener["login"] = block{"issuer": "http://" + openIDAddress, "client_id": "baton", "secret_file": loginSecret,
			"url": agentURL(l, "https", n), "roles": []string{"dba=operator"}}
		listener["proxies"] = []string{hostAddress(l, "db2").String()}
		if n == "db3" {
			listener["tls"] = block{"ca": fixtureFile(l, "ca.crt"), "cert": fixtureFile(l, "db3.crt"), "key": fixtureFile(l, "db3.key")}
			listener["certificates"] = []string{"ci=operator"}
		}
		text, err = yaml.Marshal(c)
		noError(t, err)
		noError(t, os.WriteFile(l.ConfigFile(n), text, 0o640))
		baton(t, l, n, "restart")
	}
}

func hookDelaysSwitchover(t *testing.T, l *lab.Lab) {
	old := primaryOf(t, l)
	next := replicas(l, old)[0]
	noError(t, os.WriteFile(fixtureFile(l, "hold"), nil, 0o600))
	baton(t, l, old, "switchover", "--to", next, "--wait=false")
	noError(t, lab.Until(inTime(t), "the hook runs", func(context.Context) error {
		_, err := os.Stat(fixtureFile(l, "started"))
		return err
	}))
	noError(t, letAgentsLook(inTime(t), l, 2))
	execOn(t, l, old, "INSERT INTO app.promised VALUES (1)")
	if now := primaryOf(t, l); now != old {
		t.Fatalf("%s is primary while the hook still runs", now)
	}
	noError(t, os.Remove(fixtureFile(l, "hold")))
	becomesPrimary(t, l, next)
}

func hookVetoesSwitchover(t *testing.T, l *lab.Lab) {
	old := primaryOf(t, l)
	noError(t, os.WriteFile(fixtureFile(l, "veto"), nil, 0o600))
	refused(t, l, old, "the hook veto is against it", "switchover")
	noError(t, os.Remove(fixtureFile(l, "veto")))
	if now := primaryOf(t, l); now != old {
		t.Errorf("%s is primary after the veto", now)
	}
}

func scheduledSwitchoverRuns(t *testing.T, l *lab.Lab) {
	old := primaryOf(t, l)
	next, due := replicas(l, old)[0], time.Now().Add(6*time.Second).Truncate(time.Second)
	baton(t, l, old, "switchover", "--to", next, "--at", due.Format(time.RFC3339))
	becomesPrimary(t, l, next)
	st, err := l.Agents.Status(inTime(t), next)
	noError(t, err)
	if since, err := time.Parse(time.RFC3339, st.Since); err != nil || since.Before(due) {
		t.Errorf("%s is primary since %s, and the switchover was due at %s", next, st.Since, due)
	}
}

// noSecretOrRowLeaks breaks replication on a duplicate key, while the hook, the checks and the
// endpoints have failed with secrets in their output, and searches for the markers.
func noSecretOrRowLeaks(t *testing.T, l *lab.Lab) {
	primary := primaryOf(t, l)
	broken := "db1" // its routes are searched
	if primary == broken {
		broken = "db2"
	}
	const insert = "INSERT INTO app.private VALUES ('" + rowMarker + "')"
	execOn(t, l, primary, "CREATE TABLE app.private (name VARCHAR(40) PRIMARY KEY)")
	awaitValue(t, l, broken, "SELECT COUNT(*) FROM app.private", "0")
	execOn(t, l, broken, "SET SESSION sql_log_bin = 0", insert)
	execOn(t, l, primary, insert)
	baton(t, l, primary, "pause", "--why", freeTextMarker)

	anonymous := anonymousCaller(t, l)
	viewer, agent := anonymous.with(newToken(t, l, broken, "reader", auth.Viewer)), agentURL(l, "https", broken)
	ctx, cancel := context.WithTimeout(inTime(t), waitLimit)
	defer cancel()
	noError(t, lab.Until(ctx, "a viewer sees every failure", func(context.Context) error {
		_, facts := viewer.fetch(t, agent+"/v1/facts", "")
		var missing []error
		for _, want := range []string{"Duplicate entry", "ask Prometheus", "veto, before handoff", "check: run sh", "error 1105", "Error 1105"} {
			if !strings.Contains(facts, want) {
				missing = append(missing, fmt.Errorf("the facts lack %q", want))
			}
		}
		return errors.Join(missing...)
	}))

	private := []string{secretMarker, rowMarker, l.Secrets.Agent, l.Secrets.Replication, l.Secrets.Probe}
	search := func(where, text string, markers ...string) {
		for line := range strings.Lines(text) {
			for _, marker := range markers {
				if strings.Contains(line, marker) {
					t.Errorf("%s contains %s: %s", where, marker, line)
					return
				}
			}
		}
	}
	for _, path := range []string{"/primary", "/replica", "/health", "/cluster", "/history", "/metrics", "/", "/switches", "/login", "/v1/me"} {
		_, text := anonymous.fetch(t, agent+path, "")
		search("anonymous "+path, text, append(private, freeTextMarker)...)
	}
	search("anonymous /live", firstLiveUpdate(t, anonymous, agent), append(private, freeTextMarker)...)
	anonymous.expect(t, agent+"/cluster", "", http.StatusOK, `"replication_error": "`+api.Withheld)
	viewer.expect(t, agent+"/cluster", "", http.StatusOK, freeTextMarker)
	for _, route := range new(api.Server).Routes() {
		if route.Method == http.MethodGet && route.ResponseType != nil && !strings.Contains(route.Path, "{") {
			_, text := viewer.fetch(t, agent+route.Path, "")
			search("viewer's "+route.Path, text, private...)
		}
	}
	for _, n := range l.Nodes() {
		log, err := os.ReadFile(filepath.Join(l.Dir, n, "agent.log"))
		noError(t, err)
		search("the log of "+n, string(log), private...)
		search("config show on "+n, baton(t, l, n, "config", "show", "--config", l.ConfigFile(n)), private...)
		if !strings.Contains(string(log), "contains a credential") {
			t.Errorf("%s did not warn of the credentials in its file at start", n)
		}
	}

	execOn(t, l, broken, "SET SESSION sql_log_bin = 0", "DELETE FROM app.private", "START SLAVE")
	baton(t, l, primary, "resume")
}

// firstLiveUpdate reads the event stream of the first page up to its last section.
func firstLiveUpdate(t *testing.T, c httpCaller, agent string) string {
	resp, err := c.send(inTime(t), agent+"/live", "")
	noError(t, err)
	defer resp.Body.Close()
	var text string
	for r := bufio.NewReader(resp.Body); !strings.Contains(text, "event: wrong\ndata:"); {
		line, err := r.ReadString('\n')
		noError(t, err)
		text += line
	}
	return text
}

func neverNodeIsNotPromoted(t *testing.T, l *lab.Lab) {
	primary := primaryOf(t, l)
	never, other := replicas(l, primary)[0], replicas(l, primary)[1]
	baton(t, l, primary, "config", "set", "nodes["+never+"].prefer=100", "nodes["+never+"].never=true", "nodes["+primary+"].never=true")
	_, err := waitCondition(inTime(t), l, primary, cluster.PrimaryMarkedNever, true)
	noError(t, err)
	noError(t, waitChoice(inTime(t), l, never, other))
	refused(t, l, primary, "never", "switchover", "--to", never)
	inject(t, l, "power", primary)
	becomesPrimary(t, l, other)
}
