package advise

import (
	"fmt"
	"strings"
	"time"
)

func java() []Kind {
	failover := Avoid{"jdbc:mysql://db1,db2/…, jdbc:mysql:replication: and jdbc:mysql:loadbalance:",
		"the driver would choose a server by itself, and write to a replica or to an old primary"}
	reconnect := Avoid{"autoReconnect=true",
		"the session's state and an open transaction are gone, and the program goes on as if they were not"}
	quick := Avoid{"a socketTimeout of a few seconds", "it ends statements that are only slow, and their transaction with them"}
	dead := Avoid{"networkaddress.cache.ttl=-1", "the JVM would go to the old primary until it is restarted"}
	common := []Avoid{reconnect, failover, quick, dead}

	return []Kind{
		{Name: "hikari", Title: "HikariCP", Also: []string{"HikariCP", "spring", "spring-boot"},
			settings: func(r rules) []Setting {
				return append([]Setting{
					r.acquire.millis(Pool, "connectionTimeout"),
					because(r.acquire.is, "a program that starts during a switch waits, too").millis(Pool, "initializationFailTimeout"),
					r.check.millis(Pool, "validationTimeout"),
					r.ping.atLeast(30*time.Second).millis(Pool, "keepaliveTime"),
					r.idle.atLeast(10*time.Second).millis(Pool, "idleTimeout"),
					r.lifetime.atLeast(30*time.Second).millis(Pool, "maxLifetime"),
					primaryOnly(Pool, "connectionInitSql"),
				}, jdbc(r)...)
			},
			avoid:    append([]Avoid{{"connectionTestQuery", "HikariCP pings through the driver, which is quicker"}}, common...),
			language: "yaml", snippet: spring("hikari")},

		{Name: "druid", Title: "Alibaba Druid", Also: []string{"alibaba-druid"},
			settings: func(r rules) []Setting {
				return append([]Setting{
					r.acquire.millis(Pool, "maxWait"),
					r.connect.millis(Pool, "connectTimeout"),
					r.read.millis(Pool, "socketTimeout"),
					is(Pool, "validationQuery", "SELECT 1", "what a connection is tested with"),
					r.check.seconds(Pool, "validationQueryTimeout"),
					is(Pool, "testWhileIdle", "true", "a connection is tested before it is handed out, if it was idle for timeBetweenEvictionRunsMillis"),
					because(time.Second, "short, so that only busy connections are not tested").millis(Pool, "timeBetweenEvictionRunsMillis"),
					is(Pool, "keepAlive", "true", "idle connections are tested as well, and replaced"),
					r.ping.atLeast(30*time.Second).millis(Pool, "keepAliveBetweenTimeMillis"),
					r.idle.atLeast(30*time.Second).millis(Pool, "minEvictableIdleTimeMillis"),
					r.lifetime.atLeast(30*time.Second).millis(Pool, "maxEvictableIdleTimeMillis"),
					r.lifetime.atLeast(30*time.Second).millis(Pool, "phyTimeoutMillis"),
					because(200*time.Millisecond, "between two tries to connect while there is no primary").millis(Pool, "timeBetweenConnectErrorMillis"),
					primaryOnly(Pool, "connectionInitSqls"),
				}, jdbc(r)[2:]...)
			},
			avoid: append([]Avoid{
				{"connectTimeout and socketTimeout left out", "Druid sets 10 s for both since 1.2.12, which ends longer statements"},
				{"breakAfterAcquireFailure=true", "the pool would give up for good at the first switch"}}, common...),
			language: "yaml", snippet: spring("druid")},

		{Name: "tomcat", Title: "Tomcat JDBC pool", Also: []string{"tomcat-jdbc"},
			settings: func(r rules) []Setting {
				return append([]Setting{
					r.acquire.millis(Pool, "maxWait"),
					is(Pool, "testOnBorrow", "true", "a connection is tested before it is handed out"),
					because(time.Second, "not again if it was tested within that time").millis(Pool, "validationInterval"),
					r.check.seconds(Pool, "validationQueryTimeout"),
					is(Pool, "testWhileIdle", "true", "idle connections are tested as well"),
					because(min(r.ping.is, 5*time.Second), "between two looks at idle connections").millis(Pool, "timeBetweenEvictionRunsMillis"),
					r.idle.millis(Pool, "minEvictableIdleTimeMillis"),
					r.lifetime.millis(Pool, "maxAge"),
					primaryOnly(Pool, "initSQL"),
				}, jdbc(r)...)
			},
			avoid:    append([]Avoid{{"removeAbandoned=true", "it closes connections under statements that are only slow"}}, common...),
			language: "yaml", snippet: spring("tomcat")},

		{Name: "connectorj", Title: "MySQL Connector/J", Also: []string{"connector/j", "mysql-connector-j", "mysql-connector-java", "jdbc", "java"},
			settings: jdbc, avoid: common, language: "java", snippet: driverManager("mysql")},

		{Name: "mariadb-java", Title: "MariaDB Connector/J", Also: []string{"mariadb-java-client", "mariadb-connector-j", "mariadb-jdbc"},
			settings: func(r rules) []Setting {
				return append(jdbc(r)[:3], append([]Setting{
					r.probe.idle.seconds(URL, "tcpKeepIdle"), r.probe.every.seconds(URL, "tcpKeepInterval"),
					r.probe.questions(URL, "tcpKeepCount"),
				}, resolver(r)...)...)
			},
			avoid:    []Avoid{{"jdbc:mariadb:sequential:, replication: and loadbalance:", failover.Reason}, quick, dead},
			language: "java", snippet: driverManager("mariadb")},
	}
}

// jdbc is what both drivers call the same, and what they leave to the system.
func jdbc(r rules) []Setting {
	all := []Setting{r.connect.millis(URL, "connectTimeout"), r.read.millis(URL, "socketTimeout"),
		is(URL, "tcpKeepAlive", "true", "TCP asks an idle server whether its host is there")}
	return append(append(all, resolver(r)...), r.patient.system()...)
}

// resolver is the JVM's own memory for names.
func resolver(r rules) []Setting {
	return []Setting{r.names.seconds(JVM, "networkaddress.cache.ttl"),
		because(min(r.names.is, time.Second), "the same for a name that was not found").
			seconds(JVM, "networkaddress.cache.negative.ttl")}
}

// spring is the configuration of a pool in Spring Boot.
func spring(pool string) func(Advice) string {
	return func(a Advice) string {
		var b strings.Builder
		fmt.Fprintf(&b, "spring:\n  datasource:\n    url: %s\n    username: app\n    password: ${DB_PASSWORD}\n    %s:\n", jdbcURL("mysql", a), pool)
		for _, s := range a.In(Pool) {
			fmt.Fprintf(&b, "      %s: %s\n", kebab(s.Key), s.Value)
		}
		return b.String() + jvmLines(a, "# ")
	}
}

func jdbcURL(driver string, a Advice) string {
	url := fmt.Sprintf("jdbc:%s://%s/shop", driver, a.Connect.HostPort())
	if params := query(a.In(URL)); params != "" {
		url += "?" + params
	}
	return url
}

// jvmLines say how the JVM is told: -D does not reach a security property, but the older
// names of these two.
func jvmLines(a Advice, comment string) string {
	if len(a.In(JVM)) == 0 {
		return ""
	}
	return fmt.Sprintf("%sand start the JVM with -Dsun.net.inetaddr.ttl=%s -Dsun.net.inetaddr.negative.ttl=%s\n", comment,
		a.Value("networkaddress.cache.ttl"), a.Value("networkaddress.cache.negative.ttl"))
}

func driverManager(driver string) func(Advice) string {
	return func(a Advice) string {
		return fill(`{jvm}String url = "{url}";

Connection connect() throws SQLException, InterruptedException {
    long end = System.nanoTime() + {for}_000_000L;
    for (long pause = {first}; ; pause = Math.min(2 * pause, {most})) {
        try {
            return DriverManager.getConnection(url, "app", System.getenv("DB_PASSWORD"));
        } catch (SQLException e) {
            if (System.nanoTime() > end) throw e;
            Thread.sleep(pause / 2 + ThreadLocalRandom.current().nextLong(pause / 2 + 1));
        }
    }
}
`, "jvm", jvmLines(a, "// "), "url", jdbcURL(driver, a), "for", fmt.Sprint(a.Retry.ForMS),
			"first", fmt.Sprint(a.Retry.FirstMS), "most", fmt.Sprint(a.Retry.MostMS))
	}
}
