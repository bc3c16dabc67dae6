package advise

import "fmt"

func phpClientKinds() []ClientKind {
	persistent := AntiPattern{"persistent connections (p:host, PDO::ATTR_PERSISTENT)",
		"the next request may get a connection to a former primary, and with PDO also the previous request's session state; a new connection in a local network takes only a millisecond"}
	quick := AntiPattern{"a read timeout of a few seconds", "it aborts statements that are merely slow, together with their transaction"}
	reconnect := AntiPattern{"mysqli.reconnect=1", "an open transaction is lost, but the program continues without noticing; mysqlnd ignores this option, and PHP 8.2 removed it"}

	return []ClientKind{
		{Name: "mysqli", Title: "PHP mysqli (mysqlnd)", Aliases: []string{"php", "php-mysqli"},
			settings: func(r recommendedTimeouts) []Setting {
				return append([]Setting{r.connect.toSecondsSetting(Driver, "MYSQLI_OPT_CONNECT_TIMEOUT"),
					r.read.toSecondsSetting(Driver, "MYSQLI_OPT_READ_TIMEOUT")}, r.systemKeepalive.sysctlSettings()...)
			},
			avoid: []AntiPattern{persistent, reconnect, quick}, files: func(a ClientAdvice) []ConfigSnippet {
				return renderPHPSnippets(a, "mysqli", fillPlaceholders(`$db = mysqli_init();
{options}            $db->real_connect('{host}', 'app', getenv('DB_PASSWORD'), 'shop', {port});
            return $db;`, "options", formatSettings(a.SettingsAtLocation(Driver), "            $db->options(%s, %s);"), "host", a.Connect.BracketedHost(),
					"port", fmt.Sprint(a.Connect.Port)), "mysqli_report(MYSQLI_REPORT_ERROR | MYSQLI_REPORT_STRICT);\n", "mysqli_sql_exception")
			}},

		{Name: "pdo", Title: "PHP PDO (pdo_mysql)", Aliases: []string{"php-pdo", "pdo_mysql", "laravel"},
			settings: func(r recommendedTimeouts) []Setting {
				return append([]Setting{r.connect.toSecondsSetting(Driver, "PDO::ATTR_TIMEOUT"),
					r.read.toSecondsSetting(Driver, "mysqlnd.net_read_timeout").withSetterFunction("ini_set")}, r.systemKeepalive.sysctlSettings()...)
			},
			avoid: []AntiPattern{persistent, quick}, files: func(a ClientAdvice) []ConfigSnippet {
				readTimeout := ""
				if seconds := a.SettingValue("mysqlnd.net_read_timeout"); seconds != "" {
					readTimeout = fmt.Sprintf("ini_set('mysqlnd.net_read_timeout', '%s'); // or in php.ini\n", seconds)
				}
				return renderPHPSnippets(a, "PDO", fillPlaceholders(`return new PDO('mysql:host={host};port={port};dbname=shop', 'app', getenv('DB_PASSWORD'), [
                PDO::ATTR_TIMEOUT => {connect},
                PDO::ATTR_ERRMODE => PDO::ERRMODE_EXCEPTION,
            ]);`, "host", a.Connect.BracketedHost(), "port", fmt.Sprint(a.Connect.Port), "connect", a.SettingValue("PDO::ATTR_TIMEOUT")),
					readTimeout, "PDOException")
			}},
	}
}

func renderPHPSnippets(a ClientAdvice, returnType, connectCode, preamble, exceptionClass string) []ConfigSnippet {
	return []ConfigSnippet{{"database.php", "php", renderCode(a, "// ", `<?php
{caveats}{before}
function connect(): {class} {
    $end = microtime(true) + {for_s};
    for ($pause = {first}; ; $pause = min(2 * $pause, {most})) {
        try {
            {try}
        } catch ({failure} $e) {
            if (microtime(true) > $end) throw $e;
            usleep(1000 * random_int(intdiv($pause, 2), $pause));
        }
    }
}
`, "before", preamble, "class", returnType, "try", connectCode, "failure", exceptionClass)}}
}
