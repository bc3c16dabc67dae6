package advise

import (
	"fmt"
	"strings"
	"time"
)

func javaClientKinds() []Kind {
	failover := AntiPattern{"jdbc:mysql://db1,db2/…, jdbc:mysql:replication: and jdbc:mysql:loadbalance:",
		"the driver would choose a server itself, and could write to a replica or to an old primary"}
	reconnect := AntiPattern{"autoReconnect=true",
		"the session state and any open transaction are lost, but the program continues without noticing"}
	quick := AntiPattern{"a socketTimeout of a few seconds", "it aborts statements that are merely slow, together with their transaction"}
	dead := AntiPattern{"networkaddress.cache.ttl=-1", "the JVM would connect to the old primary until it is restarted"}
	common := []AntiPattern{reconnect, failover, quick, dead}

	return []Kind{
		{Name: "hikari", Title: "HikariCP", Aliases: []string{"HikariCP", "spring", "spring-boot"},
			settings: func(r timeouts) []Setting {
				return append([]Setting{
					r.acquireConnection.millisSetting(Pool, "connectionTimeout"),
					newTimeLimit(r.acquireConnection.value, "a program that starts during a failover also waits").millisSetting(Pool, "initializationFailTimeout"),
					r.pingTimeout.millisSetting(Pool, "validationTimeout"),
					r.pingInterval.atLeast(30*time.Second).millisSetting(Pool, "keepaliveTime"),
					r.idle.atLeast(10*time.Second).millisSetting(Pool, "idleTimeout"),
					r.lifetime.atLeast(30*time.Second).millisSetting(Pool, "maxLifetime"),
					rejectReadOnlySetting(Pool, "connectionInitSql"),
				}, jdbcSettings(r)...)
			},
			avoid:    append([]AntiPattern{{"connectionTestQuery", "HikariCP pings through the driver, which is faster"}}, common...),
			language: "yaml", snippet: springSnippet("hikari")},

		{Name: "druid", Title: "Alibaba Druid", Aliases: []string{"alibaba-druid"},
			settings: func(r timeouts) []Setting {
				return append([]Setting{
					r.acquireConnection.millisSetting(Pool, "maxWait"),
					r.connect.millisSetting(Pool, "connectTimeout"),
					r.read.millisSetting(Pool, "socketTimeout"),
					fixedSetting(Pool, "validationQuery", "SELECT 1", "the query that validates a connection"),
					r.pingTimeout.secondsSetting(Pool, "validationQueryTimeout"),
					fixedSetting(Pool, "testWhileIdle", "true", "a connection is validated before use if it was idle for timeBetweenEvictionRunsMillis"),
					newTimeLimit(time.Second, "short, so that only busy connections skip validation").millisSetting(Pool, "timeBetweenEvictionRunsMillis"),
					fixedSetting(Pool, "keepAlive", "true", "idle connections are also validated, and replaced if they are broken"),
					r.pingInterval.atLeast(30*time.Second).millisSetting(Pool, "keepAliveBetweenTimeMillis"),
					r.idle.atLeast(30*time.Second).millisSetting(Pool, "minEvictableIdleTimeMillis"),
					r.lifetime.atLeast(30*time.Second).millisSetting(Pool, "maxEvictableIdleTimeMillis"),
					r.lifetime.atLeast(30*time.Second).millisSetting(Pool, "phyTimeoutMillis"),
					newTimeLimit(200*time.Millisecond, "the delay between connection attempts while there is no primary").millisSetting(Pool, "timeBetweenConnectErrorMillis"),
					rejectReadOnlySetting(Pool, "connectionInitSqls"),
				}, jdbcSettings(r)[2:]...)
			},
			avoid: append([]AntiPattern{
				{"omitting connectTimeout and socketTimeout", "since 1.2.12, Druid sets both to 10 s, which aborts longer statements"},
				{"breakAfterAcquireFailure=true", "the pool would fail permanently at the first failover"}}, common...),
			language: "yaml", snippet: springSnippet("druid")},

		{Name: "tomcat", Title: "Tomcat JDBC pool", Aliases: []string{"tomcat-jdbc"},
			settings: func(r timeouts) []Setting {
				return append([]Setting{
					r.acquireConnection.millisSetting(Pool, "maxWait"),
					fixedSetting(Pool, "testOnBorrow", "true", "a connection is validated before use"),
					newTimeLimit(time.Second, "a connection that was validated within this time is not validated again").millisSetting(Pool, "validationInterval"),
					r.pingTimeout.secondsSetting(Pool, "validationQueryTimeout"),
					fixedSetting(Pool, "testWhileIdle", "true", "idle connections are also validated"),
					newTimeLimit(min(r.pingInterval.value, 5*time.Second), "the interval between checks of idle connections").millisSetting(Pool, "timeBetweenEvictionRunsMillis"),
					r.idle.millisSetting(Pool, "minEvictableIdleTimeMillis"),
					r.lifetime.millisSetting(Pool, "maxAge"),
					rejectReadOnlySetting(Pool, "initSQL"),
				}, jdbcSettings(r)...)
			},
			avoid:    append([]AntiPattern{{"removeAbandoned=true", "it closes connections whose statements are merely slow"}}, common...),
			language: "yaml", snippet: springSnippet("tomcat")},

		{Name: "connectorj", Title: "MySQL Connector/J", Aliases: []string{"connector/j", "mysql-connector-j", "mysql-connector-java", "jdbc", "java"},
			settings: jdbcSettings, avoid: common, language: "java", snippet: driverManagerSnippet("mysql")},

		{Name: "mariadb-java", Title: "MariaDB Connector/J", Aliases: []string{"mariadb-java-client", "mariadb-connector-j", "mariadb-jdbc"},
			settings: func(r timeouts) []Setting {
				return append(jdbcSettings(r)[:3], append([]Setting{
					r.socketKeepalive.idle.secondsSetting(URL, "tcpKeepIdle"), r.socketKeepalive.interval.secondsSetting(URL, "tcpKeepInterval"),
					r.socketKeepalive.probeCountSetting(URL, "tcpKeepCount"),
				}, jvmDNSSettings(r)...)...)
			},
			avoid:    []AntiPattern{{"jdbc:mariadb:sequential:, replication: and loadbalance:", failover.Reason}, quick, dead},
			language: "java", snippet: driverManagerSnippet("mariadb")},
	}
}

// jdbcSettings returns the settings that have the same name in both JDBC drivers, and the JVM and
// system settings that they rely on.
func jdbcSettings(r timeouts) []Setting {
	all := []Setting{r.connect.millisSetting(URL, "connectTimeout"), r.read.millisSetting(URL, "socketTimeout"),
		fixedSetting(URL, "tcpKeepAlive", "true", "TCP keepalive detects a dead host on an idle connection")}
	return append(append(all, jvmDNSSettings(r)...), r.systemKeepalive.sysctlSettings()...)
}

// jvmDNSSettings returns the settings of the JVM's DNS cache.
func jvmDNSSettings(r timeouts) []Setting {
	return []Setting{r.dnsTTL.secondsSetting(JVM, "networkaddress.cache.ttl"),
		newTimeLimit(min(r.dnsTTL.value, time.Second), "the cache time for failed DNS lookups").
			secondsSetting(JVM, "networkaddress.cache.negative.ttl")}
}

// springSnippet returns a function that renders the pool's configuration for Spring Boot.
func springSnippet(pool string) func(Advice) string {
	return func(a Advice) string {
		var b strings.Builder
		fmt.Fprintf(&b, "spring:\n  datasource:\n    url: %s\n    username: app\n    password: ${DB_PASSWORD}\n    %s:\n", jdbcURL("mysql", a), pool)
		for _, s := range a.SettingsAtLocation(Pool) {
			fmt.Fprintf(&b, "      %s: %s\n", kebabCase(s.Key), s.Value)
		}
		return b.String() + jvmFlagsComment(a, "# ")
	}
}

func jdbcURL(driver string, a Advice) string {
	url := fmt.Sprintf("jdbc:%s://%s/shop", driver, a.Connect.HostPort())
	if params := queryString(a.SettingsAtLocation(URL)); params != "" {
		url += "?" + params
	}
	return url
}

// jvmFlagsComment returns a comment with the JVM flags for the DNS cache. -D cannot set security
// properties, so it uses the legacy names of the two properties.
func jvmFlagsComment(a Advice, comment string) string {
	if len(a.SettingsAtLocation(JVM)) == 0 {
		return ""
	}
	return fmt.Sprintf("%sand start the JVM with -Dsun.net.inetaddr.ttl=%s -Dsun.net.inetaddr.negative.ttl=%s\n", comment,
		a.Value("networkaddress.cache.ttl"), a.Value("networkaddress.cache.negative.ttl"))
}

func driverManagerSnippet(driver string) func(Advice) string {
	return func(a Advice) string {
		return fillPlaceholders(`{jvm}String url = "{url}";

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
`, "jvm", jvmFlagsComment(a, "// "), "url", jdbcURL(driver, a), "for", fmt.Sprint(a.Retry.TotalMS),
			"first", fmt.Sprint(a.Retry.InitialMS), "most", fmt.Sprint(a.Retry.MaxMS))
	}
}
