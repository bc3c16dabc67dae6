package advise

import (
	"fmt"
	"net/url"
	"strings"
	"time"
)

func goClientKinds() []Kind {
	quick := AntiPattern{"a readTimeout of a few seconds", "it aborts statements that are merely slow, together with their transaction"}
	live := AntiPattern{"checkConnLiveness=false", "the pool would return connections that the server has closed"}
	resend := AntiPattern{"rejectReadOnly=true", "after error 1290 it resends the whole request, so what a procedure or a multi-statement request has committed is applied twice"}

	return []Kind{
		{Name: "go", Title: "Go: go-sql-driver/mysql with database/sql", Aliases: []string{"golang", "go-sql-driver", "gorm", "sqlx"},
			settings: func(r timeouts) []Setting {
				return append(append([]Setting{
					r.connect.durationSetting(URL, "timeout"), r.read.durationSetting(URL, "readTimeout"), r.write.durationSetting(URL, "writeTimeout"),
					rejectReadOnlyDSNParameter(),
				}, goPoolSettings(r)...), r.socketKeepalive.socketOptions()...)
			},
			avoid: []AntiPattern{live, quick, resend}, language: "go", snippet: func(a Advice) string {
				return fillPlaceholders(`mysql.RegisterDialContext("tcp", func(ctx context.Context, address string) (net.Conn, error) {
	d := net.Dialer{
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: {idle} * time.Second, Interval: {every} * time.Second, Count: {count}},
		Control: func(_, _ string, c syscall.RawConn) error { // Linux
			return c.Control(func(fd uintptr) {
				_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, {unanswered})
			})
		},
	}
	return d.DialContext(ctx, "tcp", address)
})

db, err := sql.Open("mysql", "app:"+os.Getenv("DB_PASSWORD")+"@tcp({host})/shop?{query}")
{pool}`, "host", a.Connect.HostPort(), "query", dsnQuery(a), "pool", goPoolCode(a), "idle", a.Value("TCP_KEEPIDLE"),
					"every", a.Value("TCP_KEEPINTVL"), "count", a.Value("TCP_KEEPCNT"), "unanswered", a.Value("TCP_USER_TIMEOUT"))
			}},

		{Name: "baton", Title: "Go: Baton's client package", Aliases: []string{"baton-client", "client"},
			settings: func(r timeouts) []Setting {
				return append([]Setting{
					r.connect.durationSetting(URL, "timeout"), r.read.durationSetting(URL, "readTimeout"), r.write.durationSetting(URL, "writeTimeout"),
					fixedSetting(Driver, "Source", clientSourceExpr(r.clusterInfo), "how the connector finds the primary"),
					r.acquireConnection.durationSetting(Driver, "Wait"),
				}, goPoolSettings(r)...)
			},
			avoid: []AntiPattern{live, quick, {"rejectReadOnly", "the connector ignores it, and resends only what is certain not to have run"}}, language: "go", snippet: func(a Advice) string {
				return fillPlaceholders(`connector, err := client.NewConnector(client.Options{
	DSN:    "app:" + os.Getenv("DB_PASSWORD") + "@/shop?{query}",
	Source: {source},
	Wait:   {wait},
})
if err != nil {
	return err
}
db := sql.OpenDB(connector)
{pool}`, "source", a.Value("Source"), "query", dsnQuery(a), "wait", goDurationExpr(a.Value("Wait")), "pool", goPoolCode(a))
			}},
	}
}

// rejectReadOnlyDSNParameter returns a DSN parameter that makes a connection to a read-only server
// fail (see rejectReadOnlySetting). The Go driver sends an unknown parameter as SET key = value on
// each new connection.
func rejectReadOnlyDSNParameter() Setting {
	s := rejectReadOnlySetting(URL, "")
	s.Key, s.Value, _ = strings.Cut(strings.TrimPrefix(s.Value, "SET "), " = ")
	return s
}

// dsnQuery returns the parameters of the DSN. The driver unescapes values, but not keys.
func dsnQuery(a Advice) string {
	parameters := a.SettingsAtLocation(URL)
	for i := range parameters {
		parameters[i].Value = url.QueryEscape(parameters[i].Value)
	}
	return queryString(parameters)
}

// clientSourceExpr returns Go code for the fastest available client.Source: the agents if they
// serve HTTP, and otherwise a fixed address.
func clientSourceExpr(f ClusterInfo) string {
	if len(f.Agents) == 0 {
		return fmt.Sprintf("client.Address(%q)", f.preferredAddress().HostPort())
	}
	text := fmt.Sprintf("&client.Agents{Hosts: %#v", f.Agents)
	if f.AgentPort != 0 {
		text += fmt.Sprintf(", Port: %d", f.AgentPort)
	}
	if port := f.preferredAddress().Port; port != 3306 {
		text += fmt.Sprintf(", ServerPort: %d", port)
	}
	return text + "}"
}

func goPoolSettings(r timeouts) []Setting {
	return []Setting{r.lifetime.durationSetting(Pool, "SetConnMaxLifetime"), r.idle.durationSetting(Pool, "SetConnMaxIdleTime")}
}

func goPoolCode(a Advice) (text string) {
	for _, s := range a.SettingsAtLocation(Pool) {
		text += fmt.Sprintf("db.%s(%s)\n", s.Key, goDurationExpr(s.Value))
	}
	return text
}

// goDurationExpr formats a duration as a Go expression.
func goDurationExpr(value string) string {
	d, _ := time.ParseDuration(value) // formatDuration produced the value, so it is valid
	if d%time.Minute == 0 {
		return fmt.Sprintf("%d * time.Minute", d/time.Minute)
	}
	return fmt.Sprintf("%d * time.Second", d/time.Second)
}
