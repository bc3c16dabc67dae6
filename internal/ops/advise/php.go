package advise

import "fmt"

func php() []Kind {
	persistent := Avoid{"persistent connections (p:host, PDO::ATTR_PERSISTENT)",
		"PHP hands them to the next request as they are, with what an old one left; a new connection in a local network takes a millisecond"}
	quick := Avoid{"a read timeout of a few seconds", "it ends statements that are only slow, and their transaction with them"}
	reconnect := Avoid{"mysqli.reconnect=1", "an open transaction is gone, and the program goes on as if it were not; PHP's own driver ignores it, and PHP 8.2 has removed it"}

	return []Kind{
		{Name: "mysqli", Title: "PHP mysqli (mysqlnd)", Also: []string{"php", "php-mysqli"},
			settings: func(r rules) []Setting {
				return append([]Setting{r.connect.seconds(Driver, "MYSQLI_OPT_CONNECT_TIMEOUT"),
					r.read.seconds(Driver, "MYSQLI_OPT_READ_TIMEOUT")}, r.patient.system()...)
			},
			avoid: []Avoid{persistent, reconnect, quick}, language: "php", snippet: func(a Advice) string {
				return phpConnect(a, "mysqli", fill(`$db = mysqli_init();
{options}            $db->real_connect('{host}', 'app', getenv('DB_PASSWORD'), 'shop', {port});
            return $db;`, "options", each(a.In(Driver), "            $db->options(%s, %s);"), "host", a.Connect.Bracketed(),
					"port", fmt.Sprint(a.Connect.Port)), "mysqli_report(MYSQLI_REPORT_ERROR | MYSQLI_REPORT_STRICT);\n", "mysqli_sql_exception")
			}},

		{Name: "pdo", Title: "PHP PDO (pdo_mysql)", Also: []string{"php-pdo", "pdo_mysql", "laravel"},
			settings: func(r rules) []Setting {
				return append([]Setting{r.connect.seconds(Driver, "PDO::ATTR_TIMEOUT"),
					r.read.seconds(Driver, "mysqlnd.net_read_timeout").by("ini_set")}, r.patient.system()...)
			},
			avoid: []Avoid{persistent, quick}, language: "php", snippet: func(a Advice) string {
				return phpConnect(a, "PDO", fill(`return new PDO('mysql:host={host};port={port};dbname=shop', 'app', getenv('DB_PASSWORD'), [
                PDO::ATTR_TIMEOUT => {connect},
                PDO::ATTR_ERRMODE => PDO::ERRMODE_EXCEPTION,
            ]);`, "host", a.Connect.Bracketed(), "port", fmt.Sprint(a.Connect.Port), "connect", a.Value("PDO::ATTR_TIMEOUT")),
					fmt.Sprintf("ini_set('mysqlnd.net_read_timeout', '%s'); // or in php.ini\n", a.Value("mysqlnd.net_read_timeout")), "PDOException")
			}},
	}
}

func phpConnect(a Advice, class, try, before, failure string) string {
	return fill(`<?php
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
`, "before", before, "class", class, "try", try, "failure", failure, "for", seconds(a.Retry.ForMS),
		"first", fmt.Sprint(1000*a.Retry.FirstMS), "most", fmt.Sprint(1000*a.Retry.MostMS))
}
