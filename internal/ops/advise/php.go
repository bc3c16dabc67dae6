package advise

import "fmt"

func phpClientKinds() []Kind {
	persistent := AntiPattern{"persistent connections (p:host, PDO::ATTR_PERSISTENT)",
		"PHP passes them to the next request with the previous request's session state; a new connection in a local network takes only a millisecond"}
	quick := AntiPattern{"a read timeout of a few seconds", "it aborts statements that are merely slow, together with their transaction"}
	reconnect := AntiPattern{"mysqli.reconnect=1", "an open transaction is lost, but the program continues without noticing; mysqlnd ignores this option, and PHP 8.2 removed it"}

	return []Kind{
		{Name: "mysqli", Title: "PHP mysqli (mysqlnd)", Aliases: []string{"php", "php-mysqli"},
			settings: func(r timeouts) []Setting {
				return append([]Setting{r.connect.secondsSetting(Driver, "MYSQLI_OPT_CONNECT_TIMEOUT"),
					r.read.secondsSetting(Driver, "MYSQLI_OPT_READ_TIMEOUT")}, r.systemKeepalive.sysctlSettings()...)
			},
			avoid: []AntiPattern{persistent, reconnect, quick}, language: "php", snippet: func(a Advice) string {
				return phpConnectSnippet(a, "mysqli", fillPlaceholders(`$db = mysqli_init();
{options}            $db->real_connect('{host}', 'app', getenv('DB_PASSWORD'), 'shop', {port});
            return $db;`, "options", formatSettings(a.SettingsAtLocation(Driver), "            $db->options(%s, %s);"), "host", a.Connect.BracketedHost(),
					"port", fmt.Sprint(a.Connect.Port)), "mysqli_report(MYSQLI_REPORT_ERROR | MYSQLI_REPORT_STRICT);\n", "mysqli_sql_exception")
			}},

		{Name: "pdo", Title: "PHP PDO (pdo_mysql)", Aliases: []string{"php-pdo", "pdo_mysql", "laravel"},
			settings: func(r timeouts) []Setting {
				return append([]Setting{r.connect.secondsSetting(Driver, "PDO::ATTR_TIMEOUT"),
					r.read.secondsSetting(Driver, "mysqlnd.net_read_timeout").withSetterFunction("ini_set")}, r.systemKeepalive.sysctlSettings()...)
			},
			avoid: []AntiPattern{persistent, quick}, language: "php", snippet: func(a Advice) string {
				return phpConnectSnippet(a, "PDO", fillPlaceholders(`return new PDO('mysql:host={host};port={port};dbname=shop', 'app', getenv('DB_PASSWORD'), [
                PDO::ATTR_TIMEOUT => {connect},
                PDO::ATTR_ERRMODE => PDO::ERRMODE_EXCEPTION,
            ]);`, "host", a.Connect.BracketedHost(), "port", fmt.Sprint(a.Connect.Port), "connect", a.Value("PDO::ATTR_TIMEOUT")),
					fmt.Sprintf("ini_set('mysqlnd.net_read_timeout', '%s'); // or in php.ini\n", a.Value("mysqlnd.net_read_timeout")), "PDOException")
			}},
	}
}

func phpConnectSnippet(a Advice, class, try, before, failure string) string {
	return fillPlaceholders(`<?php
{before}
function connect(): {class} {
    $end = microtime(true) + {for};
    for ($pause = {first}; ; $pause = min(2 * $pause, {most})) {
        try {
            {try}
        } catch ({failure} $e) {
            if (microtime(true) > $end) throw $e;
            usleep(random_int(intdiv($pause, 2), $pause));
        }
    }
}
`, "before", before, "class", class, "try", try, "failure", failure, "for", formatSeconds(a.Retry.TotalMS),
		"first", fmt.Sprint(1000*a.Retry.InitialMS), "most", fmt.Sprint(1000*a.Retry.MaxMS))
}
