package advise

import (
	"fmt"
	"strconv"
)

func python() []Kind {
	quick := Avoid{"a read_timeout of a few seconds", "it ends statements that are only slow, and their transaction with them"}
	ping := Avoid{"ping(reconnect=True) within a transaction", "the new connection knows nothing of it, and the program goes on as if it did"}

	return []Kind{
		{Name: "sqlalchemy", Title: "SQLAlchemy", Also: []string{"sqla", "flask-sqlalchemy"},
			settings: func(r rules) []Setting {
				return append([]Setting{
					is(Pool, "pool_pre_ping", "True", "a connection is tested before it is handed out"),
					r.lifetime.seconds(Pool, "pool_recycle"),
					r.acquire.seconds(Pool, "pool_timeout"),
				}, pythonDriver(r)...)
			},
			avoid:    []Avoid{quick, {"pool_recycle=-1 (the default)", "the server ends idle connections at wait_timeout, and the pool does not know"}},
			language: "python", snippet: func(a Advice) string {
				return fill(`import os, socket
from sqlalchemy import URL, create_engine, event

engine = create_engine(
    URL.create("mysql+pymysql", "app", os.environ["DB_PASSWORD"], "{host}", {port}, "shop"),  # or mysql+mysqldb
{pool}    connect_args={
{args}    },
)

@event.listens_for(engine, "connect")
def keep_alive(connection, record):
    fd = connection.fileno() if hasattr(connection, "fileno") else connection._sock.fileno()
    with socket.socket(fileno=os.dup(fd)) as s:  # the options are the connection's, too
{options}`, "host", a.Connect.Host, "port", fmt.Sprint(a.Connect.Port), "pool", each(a.In(Pool), "    %s=%s,"),
					"args", each(arguments(a), "        %q: %s,"), "options", socketOptions(a, "        s"))
			}},

		{Name: "pymysql", Title: "PyMySQL", Also: []string{"python"}, settings: pythonDriver, avoid: []Avoid{quick, ping},
			language: "python", snippet: func(a Advice) string {
				return pythonConnect("pymysql", "pymysql.err.OperationalError", "connection._sock.fileno()", a)
			}},

		{Name: "mysqlclient", Title: "mysqlclient (MySQLdb)", Also: []string{"MySQLdb", "django"}, settings: pythonDriver,
			avoid:    []Avoid{quick, {"MYSQL_OPT_RECONNECT, ping(True)", ping.Reason}},
			language: "python", snippet: func(a Advice) string {
				return pythonConnect("MySQLdb", "MySQLdb.OperationalError", "connection.fileno()", a)
			}},
	}
}

// pythonDriver is what both drivers call the same.
func pythonDriver(r rules) []Setting {
	return append([]Setting{r.connect.seconds(Driver, "connect_timeout"), r.read.seconds(Driver, "read_timeout"),
		r.write.seconds(Driver, "write_timeout"), primaryOnly(Driver, "init_command")}, r.probe.sockets()...)
}

// arguments are those settings of the driver that are no options of a socket, with their
// values as Python writes them.
func arguments(a Advice) (all []Setting) {
	for _, s := range a.In(Driver) {
		if s.Call == "" {
			if _, err := strconv.Atoi(s.Value); err != nil {
				s.Value = strconv.Quote(s.Value)
			}
			all = append(all, s)
		}
	}
	return all
}

func socketOptions(a Advice, socket string) string {
	text := socket + ".setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)\n"
	for _, s := range a.In(Driver) {
		if s.Call == setsockopt {
			text += fmt.Sprintf("%s.setsockopt(socket.IPPROTO_TCP, socket.%s, %s)\n", socket, s.Key, s.Value)
		}
	}
	return text
}

func pythonConnect(module, failure, fd string, a Advice) string {
	return fill(`import os, random, socket, time
import {module}

def connect():
    end, pause = time.monotonic() + {for}, {first}
    while True:
        try:
            connection = {module}.connect(
                host="{host}", port={port}, user="app", password=os.environ["DB_PASSWORD"], database="shop",
{args}            )
            break
        except {failure}:
            if time.monotonic() > end:
                raise
            time.sleep(random.uniform(pause / 2, pause))
            pause = min(2 * pause, {most})
    with socket.socket(fileno=os.dup({fd})) as s:  # the options are the connection's, too
{options}    return connection
`, "module", module, "failure", failure, "fd", fd, "host", a.Connect.Host, "port", fmt.Sprint(a.Connect.Port),
		"args", each(arguments(a), "                %s=%s,"), "options", socketOptions(a, "        s"),
		"for", seconds(a.Retry.ForMS), "first", seconds(a.Retry.FirstMS), "most", seconds(a.Retry.MostMS))
}
