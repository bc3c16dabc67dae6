package advise

import "fmt"

func scripts() []Kind {
	reconnect := func(what string) Avoid {
		return Avoid{what, "an open transaction is gone, and the program goes on as if it were not"}
	}
	quick := Avoid{"a read timeout of a few seconds", "it ends statements that are only slow, and their transaction with them"}

	return []Kind{
		{Name: "mysql2", Title: "Node.js mysql2", Also: []string{"node", "nodejs", "node-mysql2", "javascript", "typescript", "npm"},
			settings: func(r rules) []Setting {
				keep := because(r.probe.idle.is, "silence before TCP asks whether the server's host is there, ten times, every second")
				idle := because(r.ping.is, "idle for so long: the pool closes it, as mysql2 tests no connection before it hands it out")
				return []Setting{
					r.connect.millis(Driver, "connectTimeout"),
					is(Driver, "enableKeepAlive", "true", "TCP asks an idle server whether its host is there"),
					keep.millis(Driver, "keepAliveInitialDelay"),
					is(Pool, "waitForConnections", "true", "the program waits while all connections are in use"),
					is(Pool, "connectionLimit", "10", "as many as your program needs"),
					is(Pool, "maxIdle", "9", "idleTimeout counts only if this is less than connectionLimit"),
					idle.millis(Pool, "idleTimeout"),
					r.read.millis(Driver, "timeout").by("query"),
					primaryOnly(Pool, "connection").by("pool.on"),
				}
			},
			avoid:    []Avoid{quick, {"createPoolCluster over the servers", "it would write to a replica or to an old primary"}},
			language: "js", snippet: func(a Advice) string {
				var options []Setting
				for _, s := range a.Settings {
					if (s.Where == Pool || s.Where == Driver) && s.Call == "" {
						options = append(options, s)
					}
				}
				return fill(`const mysql = require('mysql2/promise');

const pool = mysql.createPool({
  host: '{host}', port: {port}, user: 'app', password: process.env.DB_PASSWORD, database: 'shop',
{options}});
pool.on('connection', (c) => c.query("{statement}", (err) => err && c.destroy()));

// Only for work that is safe to run twice: a failed statement, procedure or COMMIT may have been applied.
async function retry(work) {
  const end = Date.now() + {for};
  for (let pause = {first}; ; pause = Math.min(2 * pause, {most})) {
    try {
      return await work(pool);
    } catch (err) {
      const gone = err.fatal || err.code === 'ECONNREFUSED' || err.code === 'ETIMEDOUT';
      if (!gone || Date.now() > end) throw err;
      await new Promise((done) => setTimeout(done, (pause * (1 + Math.random())) / 2));
    }
  }
}

// const [rows] = await retry((db) => db.query({ sql: 'SELECT 1', timeout: {timeout} }));
`, "host", a.Connect.Host, "port", fmt.Sprint(a.Connect.Port), "options", each(options, "  %s: %s,"), "timeout", a.Value("timeout"), "statement", a.Value("connection"),
					"for", fmt.Sprint(a.Retry.ForMS), "first", fmt.Sprint(a.Retry.FirstMS),
					"most", fmt.Sprint(a.Retry.MostMS))
			}},

		{Name: "ruby", Title: "Ruby mysql2, Rails", Also: []string{"ruby-mysql2", "rails", "activerecord"},
			settings: func(r rules) []Setting {
				return append([]Setting{
					r.connect.seconds(Driver, "connect_timeout"), r.read.seconds(Driver, "read_timeout"),
					r.write.seconds(Driver, "write_timeout"),
					is(Driver, "reconnect", "false", "a connection that comes back by itself has lost its transaction"),
					primaryOnly(Driver, "init_command"),
					r.acquire.seconds(Pool, "checkout_timeout"),
					r.idle.seconds(Pool, "idle_timeout"),
				}, r.patient.system()...)
			},
			avoid: []Avoid{reconnect("reconnect: true"), quick}, language: "yaml", snippet: func(a Advice) string {
				return fill(`# config/database.yml; in plain Ruby the same names go to Mysql2::Client.new, but for the last two
production:
  adapter: mysql2
  host: {host}
  port: {port}
  database: shop
  username: app
  password: <%= ENV["DB_PASSWORD"] %>
{options}`, "host", a.Connect.Host, "port", fmt.Sprint(a.Connect.Port), "options", each(append(a.In(Driver), a.In(Pool)...), "  %s: %s"))
			}},

		{Name: "perl", Title: "Perl DBD::mysql", Also: []string{"DBD::mysql", "dbi"},
			settings: func(r rules) []Setting {
				return append([]Setting{
					r.connect.seconds(URL, "mysql_connect_timeout"), r.read.seconds(URL, "mysql_read_timeout"),
					r.write.seconds(URL, "mysql_write_timeout"),
					is(Driver, "mysql_auto_reconnect", "0", "it is on by itself under mod_perl and CGI"),
				}, r.patient.system()...)
			},
			avoid: []Avoid{reconnect("mysql_auto_reconnect=1"), quick}, language: "perl", snippet: func(a Advice) string {
				return fill(`use DBI;
use Time::HiRes qw(sleep time);

sub connect_db {
    my ($end, $pause) = (time + {for}, {first});
    while (1) {
        my $db = DBI->connect('DBI:mysql:database=shop;host={host};port={port}'
{dsn}            , 'app', $ENV{DB_PASSWORD}, { RaiseError => 0, PrintError => 0, mysql_auto_reconnect => 0 });
        if ($db) { $db->{RaiseError} = 1; return $db }
        die $DBI::errstr if time > $end;
        sleep($pause * (1 + rand) / 2);
        $pause = $pause * 2 < {most} ? $pause * 2 : {most};
    }
}
`, "host", a.Connect.Bracketed(), "port", fmt.Sprint(a.Connect.Port), "dsn", each(a.In(URL), "            . ';%s=%s'"),
					"for", seconds(a.Retry.ForMS), "first", seconds(a.Retry.FirstMS), "most", seconds(a.Retry.MostMS))
			}},
	}
}
