package advise

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// quick is a cluster with profile fast behind one address, whose servers end what is idle
// for ten minutes.
var quick = Facts{Lease: 750 * time.Millisecond, WaitTimeout: 10 * time.Minute, Longest: 30 * time.Second,
	Ways: []Way{{Host: "10.77.0.50", Port: 3307}}}

func TestEveryKindGetsItsUnits(t *testing.T) {
	for kind, want := range map[string]map[string]string{
		"hikari": {"connectTimeout": "2000", "socketTimeout": "32000", "maxLifetime": "540000", "idleTimeout": "180000",
			"keepaliveTime": "30000", "validationTimeout": "1000", "connectionTimeout": "10000", "net.ipv4.tcp_retries2": "6"},
		"druid": {"connectTimeout": "2000", "socketTimeout": "32000", "phyTimeoutMillis": "540000",
			"validationQueryTimeout": "1", "keepAliveBetweenTimeMillis": "30000"},
		"tomcat":     {"maxAge": "540000", "maxWait": "10000", "validationQueryTimeout": "1", "socketTimeout": "32000"},
		"connectorj": {"connectTimeout": "2000", "socketTimeout": "32000", "tcpKeepAlive": "true"},
		"mariadb-java": {"connectTimeout": "2000", "socketTimeout": "32000", "tcpKeepIdle": "1", "tcpKeepInterval": "1",
			"tcpKeepCount": "3"},
		"sqlalchemy":  {"pool_recycle": "540", "pool_timeout": "10", "connect_timeout": "2", "read_timeout": "32"},
		"pymysql":     {"connect_timeout": "2", "read_timeout": "32", "write_timeout": "10", "TCP_USER_TIMEOUT": "3000"},
		"mysqlclient": {"connect_timeout": "2", "read_timeout": "32", "write_timeout": "10", "TCP_KEEPIDLE": "1"},
		"mysqli":      {"MYSQLI_OPT_CONNECT_TIMEOUT": "2", "MYSQLI_OPT_READ_TIMEOUT": "32"},
		"pdo":         {"PDO::ATTR_TIMEOUT": "2", "mysqlnd.net_read_timeout": "32"},
		"mysql2":      {"connectTimeout": "2000", "idleTimeout": "30000", "timeout": "32000", "keepAliveInitialDelay": "1000"},
		"ruby":        {"connect_timeout": "2", "read_timeout": "32", "checkout_timeout": "10", "idle_timeout": "180"},
		"perl":        {"mysql_connect_timeout": "2", "mysql_read_timeout": "32", "mysql_auto_reconnect": "0"},
		"go":          {"timeout": "2s", "readTimeout": "32s", "SetConnMaxLifetime": "9m", "SetConnMaxIdleTime": "3m"},
		"baton":       {"timeout": "2s", "readTimeout": "32s", "Wait": "10s"},
	} {
		a, err := For(kind, quick)
		if err != nil {
			t.Error(err)
			continue
		}
		got := map[string]string{}
		for key := range want {
			got[key] = a.Value(key)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: %s", kind, diff)
		}
	}
}

// TestNoPoolKeepsAReadOnlyServer: what the statement does is seen on real servers, by make
// bench-clients.
func TestNoPoolKeepsAReadOnlyServer(t *testing.T) {
	const statement = "SET @read_only = (SELECT 0 UNION SELECT @@read_only <> 'OFF')"
	for kind, line := range map[string]string{"hikari": "connection-init-sql: " + statement, "druid": "connection-init-sqls: " + statement,
		"tomcat": "init-sql: " + statement, "sqlalchemy": `"init_command": "` + statement + `",`, "pymysql": `init_command="` + statement + `",`} {
		a, err := For(kind, Facts{})
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(a.Snippet, line+"\n") {
			t.Errorf("%s has no line %q:\n%s", kind, line, a.Snippet)
		}
	}
}

func TestKindsAreKnownByOtherNames(t *testing.T) {
	for name, want := range map[string]string{"HikariCP": "hikari", "Connector/J": "connectorj", "node": "mysql2", "PHP": "mysqli",
		"MySQLdb": "mysqlclient", "golang": "go", "DBD::mysql": "perl", "mariadb_java": "mariadb-java"} {
		if a, err := For(name, Facts{}); err != nil || a.Kind != want {
			t.Errorf("%s is taken for %q: %v", name, a.Kind, err)
		}
	}

	_, err := For("hikarri", Facts{})
	if err == nil || !strings.Contains(err.Error(), "did you mean hikari?") || !strings.Contains(err.Error(), "mariadb-java") {
		t.Errorf("a name that is nearly right: %v", err)
	}
	if _, err = For("cobol", Facts{}); err == nil || strings.Contains(err.Error(), "did you mean") {
		t.Errorf("a name like no other: %v", err)
	}
}

// TestPoolsLetGoBeforeTheServer holds the order of the limits, whatever the servers have.
func TestPoolsLetGoBeforeTheServer(t *testing.T) {
	for _, wait := range []time.Duration{40 * time.Second, time.Minute, 10 * time.Minute, time.Hour, 8 * time.Hour, 365 * 24 * time.Hour} {
		r := rulesOf(Facts{WaitTimeout: wait})
		if !(wait > r.lifetime.is && r.lifetime.is > r.idle.is && r.lifetime.is > r.ping.is && r.idle.is > 0 && r.ping.is > 0) {
			t.Errorf("wait_timeout %s: lifetime %s, idle %s, ping %s", wait, r.lifetime.is, r.idle.is, r.ping.is)
		}
	}
	for _, tt := range []struct{ is, want time.Duration }{
		{time.Minute, time.Hour}, {2 * time.Hour, 2 * time.Hour}, {48 * time.Hour, 8 * time.Hour}} {
		if got := rulesOf(Facts{WaitTimeout: tt.is}).server(); got.Value != because(tt.want, "").seconds(Server, "").Value {
			t.Errorf("for a wait_timeout of %s %s is advised, want %s", tt.is, got.Value, tt.want)
		}
	}
}

// TestASlowNetworkGetsMorePatience is for profile wan and a report that takes an hour.
func TestASlowNetworkGetsMorePatience(t *testing.T) {
	a, err := For("pymysql", Facts{Lease: 10 * time.Second, Longest: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"connect_timeout": "5", "read_timeout": "3611", "TCP_KEEPIDLE": "10", "TCP_USER_TIMEOUT": "12000"}
	for key, value := range want {
		if got := a.Value(key); got != value {
			t.Errorf("%s is %s, want %s", key, got, value)
		}
	}
	if a.Retry.ForMS != 33000 {
		t.Errorf("it is tried again for %d ms", a.Retry.ForMS)
	}
	if len(a.Assumed) != 2 || !strings.Contains(a.Snippet, `host="PRIMARY"`) {
		t.Errorf("what is not known is not said: %q", a.Assumed)
	}
}

// TestSnippetsHaveEverySetting keeps what people paste complete: a program of a person who
// reads no table gets them all.
func TestSnippetsHaveEverySetting(t *testing.T) {
	for _, k := range Kinds() {
		a, err := For(k.Name, typical())
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range a.Settings {
			if s.Reason == "" || s.Value == "" {
				t.Errorf("%s: %+v says too little", k.Name, s)
			}
			named := strings.Contains(a.Snippet, s.Key) || strings.Contains(a.Snippet, kebab(s.Key))
			inGo := a.Language == "go" && strings.HasPrefix(s.Key, "TCP_KEEP") // KeepAliveConfig
			if s.Where != JVM && s.Where != System && s.Where != Server && !named && !inGo {
				t.Errorf("%s: the snippet has no %s", k.Name, s.Key)
			}
		}
		if left := regexp.MustCompile(`[^$]\{[a-z]+\}`).FindString(a.Snippet); left != "" {
			t.Errorf("%s: nothing was put in for %s", k.Name, left)
		}
		if !strings.Contains(a.Snippet, "10.77.0.50") {
			t.Errorf("%s: the snippet leads nowhere", k.Name)
		}
	}
}

func TestAddressesOfIPv6AreWrittenAsEachDriverWants(t *testing.T) {
	six := Facts{Ways: []Way{{Host: "fd77::50", Port: 3306}}}
	for kind, want := range map[string]string{"connectorj": "jdbc:mysql://[fd77::50]:3306/", "go": "tcp([fd77::50]:3306)",
		"mysqli": "'[fd77::50]'", "pdo": "host=[fd77::50];", "perl": "host=[fd77::50];", "pymysql": `host="fd77::50"`} {
		if a, err := For(kind, six); err != nil || !strings.Contains(a.Snippet, want) {
			t.Errorf("%s: no %s in its snippet (%v)", kind, want, err)
		}
	}
}
