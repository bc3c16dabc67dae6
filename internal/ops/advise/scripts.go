package advise

import "fmt"

func scriptingClientKinds() []Kind {
	reconnect := func(what string) AntiPattern {
		return AntiPattern{what, "an open transaction is lost, but the program continues without noticing"}
	}
	quick := AntiPattern{"a read timeout of a few seconds", "it aborts statements that are merely slow, together with their transaction"}

	return []Kind{
		{Name: "mysql2", Title: "Node.js mysql2", Aliases: []string{"node", "nodejs", "node-mysql2", "javascript", "typescript", "npm"},
			settings: func(r timeouts) []Setting {
				keep := newTimeLimit(r.socketKeepalive.idle.value, "idle time before the first TCP keepalive probe; ten probes follow, one per second")
				idle := newTimeLimit(r.pingInterval.value, "idle timeout: the pool closes the connection, because mysql2 does not validate connections before use")
				return []Setting{
					r.connect.millisSetting(Driver, "connectTimeout"),
					fixedSetting(Driver, "enableKeepAlive", "true", "TCP keepalive detects a dead host on an idle connection"),
					keep.millisSetting(Driver, "keepAliveInitialDelay"),
					fixedSetting(Pool, "waitForConnections", "true", "the program waits while all connections are in use"),
					fixedSetting(Pool, "connectionLimit", "10", "as many as your program needs"),
					fixedSetting(Pool, "maxIdle", "9", "idleTimeout applies only if this is less than connectionLimit"),
					idle.millisSetting(Pool, "idleTimeout"),
					r.read.millisSetting(Driver, "timeout").withSetterFunction("query"),
					rejectReadOnlySetting(Pool, "connection").withSetterFunction("pool.on"),
				}
			},
			avoid:    []AntiPattern{quick, {"createPoolCluster with all servers", "it would write to a replica or to an old primary"}},
			language: "js", snippet: func(a Advice) string {
				var options []Setting
				for _, s := range a.Settings {
					if (s.Where == Pool || s.Where == Driver) && s.Call == "" {
						options = append(options, s)
					}
				}
				return fillPlaceholders(`const mysql = require('mysql2/promise');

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
`, "host", a.Connect.Host, "port", fmt.Sprint(a.Connect.Port), "options", formatSettings(options, "  %s: %s,"), "timeout", a.Value("timeout"), "statement", a.Value("connection"),
					"for", fmt.Sprint(a.Retry.TotalMS), "first", fmt.Sprint(a.Retry.InitialMS),
					"most", fmt.Sprint(a.Retry.MaxMS))
			}},

		{Name: "ruby", Title: "Ruby mysql2, Rails", Aliases: []string{"ruby-mysql2", "rails", "activerecord"},
			settings: func(r timeouts) []Setting {
				return append([]Setting{
					r.connect.secondsSetting(Driver, "connect_timeout"), r.read.secondsSetting(Driver, "read_timeout"),
					r.write.secondsSetting(Driver, "write_timeout"),
					fixedSetting(Driver, "reconnect", "false", "an automatic reconnect loses the open transaction"),
					rejectReadOnlySetting(Driver, "init_command"),
					r.acquireConnection.secondsSetting(Pool, "checkout_timeout"),
					r.idle.secondsSetting(Pool, "idle_timeout"),
				}, r.systemKeepalive.sysctlSettings()...)
			},
			avoid: []AntiPattern{reconnect("reconnect: true"), quick}, language: "yaml", snippet: func(a Advice) string {
				return fillPlaceholders(`# config/database.yml; in plain Ruby, pass all except the last two to Mysql2::Client.new
production:
  adapter: mysql2
  host: {host}
  port: {port}
  database: shop
  username: app
  password: <%= ENV["DB_PASSWORD"] %>
{options}`, "host", a.Connect.Host, "port", fmt.Sprint(a.Connect.Port), "options", formatSettings(append(a.SettingsAtLocation(Driver), a.SettingsAtLocation(Pool)...), "  %s: %s"))
			}},

		{Name: "perl", Title: "Perl DBD::mysql", Aliases: []string{"DBD::mysql", "dbi"},
			settings: func(r timeouts) []Setting {
				return append([]Setting{
					r.connect.secondsSetting(URL, "mysql_connect_timeout"), r.read.secondsSetting(URL, "mysql_read_timeout"),
					r.write.secondsSetting(URL, "mysql_write_timeout"),
					fixedSetting(Driver, "mysql_auto_reconnect", "0", "it is enabled automatically under mod_perl and CGI"),
				}, r.systemKeepalive.sysctlSettings()...)
			},
			avoid: []AntiPattern{reconnect("mysql_auto_reconnect=1"), quick}, language: "perl", snippet: func(a Advice) string {
				return fillPlaceholders(`use DBI;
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
`, "host", a.Connect.BracketedHost(), "port", fmt.Sprint(a.Connect.Port), "dsn", formatSettings(a.SettingsAtLocation(URL), "            . ';%s=%s'"),
					"for", formatSeconds(a.Retry.TotalMS), "first", formatSeconds(a.Retry.InitialMS), "most", formatSeconds(a.Retry.MaxMS))
			}},
	}
}
