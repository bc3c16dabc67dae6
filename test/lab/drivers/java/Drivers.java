import com.google.gson.Gson;
import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.Security;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Instant;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Properties;
import java.util.stream.Collectors;
import javax.sql.DataSource;

/**
 * Writes through connection pools and prints a line for each attempt. Every argument is a file
 * that describes one client; ClientConfig in ../client.go defines its format.
 */
public final class Drivers {
    private static final Gson GSON = new Gson();

    static final class Client {
        int number;
        String kind;
        String host;
        int port;
        String user;
        String password;
        String database;
        String table;
        int pool;
        int workers;
        long pause_ms;
        Map<String, Map<String, String>> settings;

        Map<String, String> settings(String where) {
            return settings == null ? Map.of() : settings.getOrDefault(where, Map.of());
        }
    }

    public static void main(String[] files) throws Exception {
        for (String file : files) {
            Client client = GSON.fromJson(Files.readString(Path.of(file)), Client.class);
            client.settings("jvm").forEach(Security::setProperty); // shared by all clients in this JVM
            new Thread(() -> run(client)).start();
        }
    }

    private static void run(Client client) {
        DataSource pool;
        try {
            pool = open(client);
        } catch (Exception e) {
            print(client, 0, 0, now(), "open", e);
            return;
        }
        for (int i = 0; i < client.workers; i++) {
            int worker = i;
            new Thread(() -> write(client, pool, worker)).start();
        }
    }

    /** kind is POOL-DRIVER, such as hikari-mariadb. */
    private static DataSource open(Client client) throws Exception {
        String[] kind = client.kind.split("-");
        String url = "jdbc:" + kind[1] + "://" + client.host + ":" + client.port + "/" + client.database;
        String parameters = client.settings("url").entrySet().stream()
            .map(s -> s.getKey() + "=" + URLEncoder.encode(s.getValue(), StandardCharsets.UTF_8))
            .collect(Collectors.joining("&"));
        if (!parameters.isEmpty()) {
            url += "?" + parameters;
        }

        Properties p = new Properties();
        String size = String.valueOf(client.pool);
        if (kind[0].equals("hikari")) {
            p.put("jdbcUrl", url);
            p.put("username", client.user);
            p.put("password", client.password);
            p.put("maximumPoolSize", size);
            p.putAll(client.settings("pool"));
            return new HikariDataSource(new HikariConfig(p));
        }

        p.put("url", url);
        p.put("username", client.user);
        p.put("password", client.password);
        p.put("driverClassName", kind[1].equals("mysql") ? "com.mysql.cj.jdbc.Driver" : "org.mariadb.jdbc.Driver");
        p.put("initialSize", size);
        p.put("maxActive", size);
        p.putAll(client.settings("pool"));
        if (p.containsKey("connectionInitSqls")) {
            p.put("initConnectionSqls", p.get("connectionInitSqls")); // Druid uses another name for this setting
        }
        return kind[0].equals("druid")
            ? com.alibaba.druid.pool.DruidDataSourceFactory.createDataSource(p)
            : new org.apache.tomcat.jdbc.pool.DataSourceFactory().createDataSource(p);
    }

    private static void write(Client client, DataSource pool, int worker) {
        for (long n = 1; ; n++) {
            double start = now();
            String stage = "borrow";
            Throwable error = null;
            try (Connection connection = pool.getConnection()) {
                stage = "execute";
                try (Statement statement = connection.createStatement()) {
                    statement.execute("INSERT INTO " + client.table + " (client, worker, n) VALUES ("
                        + client.number + ", " + worker + ", " + n + ")");
                }
            } catch (SQLException | RuntimeException e) {
                error = e;
            }

            print(client, worker, n, start, stage, error);
            try {
                Thread.sleep(client.pause_ms);
            } catch (InterruptedException e) {
                return;
            }
        }
    }

    private static void print(Client client, int worker, long n, double start, String stage, Throwable error) {
        Map<String, Object> line = new LinkedHashMap<>();
        line.put("client", client.number);
        line.put("worker", worker);
        line.put("n", n);
        line.put("start", start);
        line.put("end", now());
        line.put("ok", error == null);
        if (error != null) {
            StringBuilder text = new StringBuilder(error.toString());
            int code = 0;
            String state = null;
            for (Throwable e = error; e != null; e = e.getCause()) {
                if (e != error) {
                    text.append("; ").append(e);
                }
                if (e instanceof SQLException sql) {
                    code = sql.getErrorCode() != 0 ? sql.getErrorCode() : code;
                    state = sql.getSQLState() != null ? sql.getSQLState() : state;
                }
            }
            line.put("stage", stage);
            line.put("code", code);
            line.put("state", state);
            line.put("text", text.toString());
        }
        String json = GSON.toJson(line);
        synchronized (System.out) {
            System.out.println(json);
        }
    }

    /** Returns the Unix time in milliseconds, including the fractional part. */
    private static double now() {
        Instant now = Instant.now();
        return now.getEpochSecond() * 1e3 + now.getNano() / 1e6;
    }
}
