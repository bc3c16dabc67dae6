package advise

import (
	"fmt"
	"net/url"
	"strings"
	"time"
)

func golang() []Kind {
	quick := Avoid{"a readTimeout of a few seconds", "it ends statements that are only slow, and their transaction with them"}
	live := Avoid{"checkConnLiveness=false", "the pool would hand out connections that the server has ended"}
	resend := Avoid{"rejectReadOnly=true", "after error 1290 it resends the whole request, so what a procedure or a multi-statement request has committed is applied twice"}

	return []Kind{
		{Name: "go", Title: "Go: go-sql-driver/mysql with database/sql", Also: []string{"golang", "go-sql-driver", "gorm", "sqlx"},
			settings: func(r rules) []Setting {
				return append(append([]Setting{
					r.connect.duration(URL, "timeout"), r.read.duration(URL, "readTimeout"), r.write.duration(URL, "writeTimeout"),
					primaryOnlyParameter(),
				}, goPool(r)...), r.probe.sockets()...)
			},
			avoid: []Avoid{live, quick, resend}, language: "go", snippet: func(a Advice) string {
				return fill(`mysql.RegisterDialContext("tcp", func(ctx context.Context, address string) (net.Conn, error) {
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
{pool}`, "host", a.Connect.HostPort(), "query", dsnQuery(a), "pool", goPoolText(a), "idle", a.Value("TCP_KEEPIDLE"),
					"every", a.Value("TCP_KEEPINTVL"), "count", a.Value("TCP_KEEPCNT"), "unanswered", a.Value("TCP_USER_TIMEOUT"))
			}},

		{Name: "baton", Title: "Go: Baton's own package client", Also: []string{"baton-client", "client"},
			settings: func(r rules) []Setting {
				return append([]Setting{
					r.connect.duration(URL, "timeout"), r.read.duration(URL, "readTimeout"), r.write.duration(URL, "writeTimeout"),
					is(Driver, "Source", source(r.facts), "who knows the primary"),
					r.acquire.duration(Driver, "Wait"),
				}, goPool(r)...)
			},
			avoid: []Avoid{live, quick, {"rejectReadOnly", "the connector ignores it, and resends only what is certain not to have run"}}, language: "go", snippet: func(a Advice) string {
				return fill(`connector, err := client.NewConnector(client.Options{
	DSN:    "app:" + os.Getenv("DB_PASSWORD") + "@/shop?{query}",
	Source: {source},
	Wait:   {wait},
})
if err != nil {
	return err
}
db := sql.OpenDB(connector)
{pool}`, "source", a.Value("Source"), "query", dsnQuery(a), "wait", goText(a.Value("Wait")), "pool", goPoolText(a))
			}},
	}
}

// primaryOnlyParameter is primaryOnly as a parameter of the DSN. The driver sends parameters that
// it does not know as SET key = value on each new connection.
func primaryOnlyParameter() Setting {
	s := primaryOnly(URL, "")
	s.Key, s.Value, _ = strings.Cut(strings.TrimPrefix(s.Value, "SET "), " = ")
	return s
}

// dsnQuery returns the parameters of the DSN. The driver unescapes values, but not keys.
func dsnQuery(a Advice) string {
	parameters := a.In(URL)
	for i := range parameters {
		parameters[i].Value = url.QueryEscape(parameters[i].Value)
	}
	return query(parameters)
}

// source is the quickest that there is: the agents, if they answer.
func source(f Facts) string {
	if len(f.Agents) == 0 {
		return fmt.Sprintf("client.Address(%q)", f.way().HostPort())
	}
	text := fmt.Sprintf("&client.Agents{Hosts: %#v", f.Agents)
	if f.AgentPort != 0 {
		text += fmt.Sprintf(", Port: %d", f.AgentPort)
	}
	if port := f.way().Port; port != 3306 {
		text += fmt.Sprintf(", ServerPort: %d", port)
	}
	return text + "}"
}

func goPool(r rules) []Setting {
	return []Setting{r.lifetime.duration(Pool, "SetConnMaxLifetime"), r.idle.duration(Pool, "SetConnMaxIdleTime")}
}

func goPoolText(a Advice) (text string) {
	for _, s := range a.In(Pool) {
		text += fmt.Sprintf("db.%s(%s)\n", s.Key, goText(s.Value))
	}
	return text
}

// goText writes a length of time as an expression.
func goText(value string) string {
	d, _ := time.ParseDuration(value) // it was written by short
	if d%time.Minute == 0 {
		return fmt.Sprintf("%d * time.Minute", d/time.Minute)
	}
	return fmt.Sprintf("%d * time.Second", d/time.Second)
}
