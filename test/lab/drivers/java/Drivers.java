import com.google.gson.Gson;
import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Instant;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.Callable;
import javax.sql.DataSource;
import javax.tools.ToolProvider;
import org.springframework.boot.Banner;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.core.io.DefaultResourceLoader;
import org.springframework.jdbc.datasource.DelegatingDataSource;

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
        boolean transactions;
        String advice_dir;
        String first_statement;
    }

    /** Returns a connection from a pool, or a new one. */
    interface Source extends Callable<Connection> {}

    /** A Spring Boot application without any configuration of its own. */
    @EnableAutoConfiguration
    static class Application {}

    public static void main(String[] files) throws Exception {
        for (String file : files) {
            Client client = GSON.fromJson(Files.readString(Path.of(file)), Client.class);
            new Thread(() -> run(client)).start();
        }
    }

    private static void run(Client client) {
        Source pool;
        try {
            pool = client.advice_dir.isEmpty() ? openWithDefaults(client) : openAsAdvised(client);
        } catch (Exception e) {
            print(client, 0, 0, now(), "open", e);
            return;
        }
        for (int i = 0; i < client.workers; i++) {
            int worker = i;
            new Thread(() -> write(client, pool, worker)).start();
        }
    }

    /** Loads the printed files: a class for plain JDBC, or the configuration of a Spring Boot application. */
    private static Source openAsAdvised(Client client) throws Exception {
        Path dir = Path.of(client.advice_dir);
        checkDnsCacheTimes(dir.resolve("dns.security"));
        ClassLoader loader = new URLClassLoader(new URL[] {dir.toUri().toURL()});
        String poolName = client.kind.split("-")[0];
        if (poolName.equals("jdbc")) {
            Method connect = compile(dir.resolve("Database.java"), loader).getMethod("connect");
            return () -> {
                try {
                    return (Connection) connect.invoke(null);
                } catch (InvocationTargetException e) {
                    throw (Exception) e.getCause();
                }
            };
        }

        SpringApplicationBuilder application = new SpringApplicationBuilder(new DefaultResourceLoader(loader), Application.class)
            .bannerMode(Banner.Mode.OFF).properties("spring.config.location=file:" + dir.resolve("application.yml"));
        Path postProcessor = dir.resolve("PoolPostProcessor.java");
        if (Files.exists(postProcessor)) {
            application.sources(compile(postProcessor, loader));
        }
        DataSource source = application.run().getBean(DataSource.class);
        DataSource pool = source instanceof DelegatingDataSource wrapper ? wrapper.getTargetDataSource() : source;
        if (!pool.getClass().getName().contains(poolName)) {
            throw new IllegalStateException("Spring Boot chose " + pool.getClass() + " instead of " + poolName);
        }
        return source::getConnection;
    }

    /** Compiles a file into its own directory, and loads its class. */
    private static Class<?> compile(Path file, ClassLoader loader) throws ClassNotFoundException {
        if (ToolProvider.getSystemJavaCompiler().run(null, null, null, "-proc:none", file.toString()) != 0) {
            throw new IllegalStateException("cannot compile " + file);
        }
        return loader.loadClass(file.getFileName().toString().replace(".java", ""));
    }

    /** Fails unless the JVM uses the DNS cache times in the file, if it exists. */
    private static void checkDnsCacheTimes(Path file) throws Exception {
        if (!Files.exists(file)) {
            return;
        }
        Class<?> policy = Class.forName("sun.net.InetAddressCachePolicy");
        String effective = "networkaddress.cache.ttl=" + policy.getMethod("get").invoke(null)
            + "\nnetworkaddress.cache.negative.ttl=" + policy.getMethod("getNegative").invoke(null) + "\n";
        if (!Files.readString(file).endsWith(effective)) {
            throw new IllegalStateException("the JVM ignores " + file + " and uses " + effective);
        }
    }

    /** The client's kind is POOL-DRIVER, such as hikari-mariadb. The pool jdbc means no pool. */
    private static Source openWithDefaults(Client client) throws Exception {
        String[] kind = client.kind.split("-");
        String url = "jdbc:" + kind[1] + "://" + client.host + ":" + client.port + "/" + client.database
            + (kind[1].equals("mariadb") ? "?sslMode=disable" : ""); // it requires TLS by default
        if (kind[0].equals("jdbc")) {
            return () -> DriverManager.getConnection(url, client.user, client.password);
        }

        Properties p = new Properties();
        p.put("username", client.user);
        p.put("password", client.password);
        String size = String.valueOf(client.pool);
        if (kind[0].equals("hikari")) {
            p.put("jdbcUrl", url);
            p.put("maximumPoolSize", size);
            return new HikariDataSource(new HikariConfig(p))::getConnection;
        }

        p.put("url", url);
        p.put("driverClassName", kind[1].equals("mysql") ? "com.mysql.cj.jdbc.Driver" : "org.mariadb.jdbc.Driver");
        p.put("initialSize", size);
        p.put("maxActive", size);
        DataSource pool = kind[0].equals("druid")
            ? com.alibaba.druid.pool.DruidDataSourceFactory.createDataSource(p)
            : new org.apache.tomcat.jdbc.pool.DataSourceFactory().createDataSource(p);
        return pool::getConnection;
    }

    private static void write(Client client, Source pool, int worker) {
        for (long n = 1; ; n++) {
            double start = now();
            String stage = "borrow";
            Throwable error = null;
            try (Connection connection = pool.call()) {
                stage = "execute";
                boolean isTransaction = client.transactions && (n + worker) % 2 == 0;
                if (isTransaction) {
                    connection.setAutoCommit(false);
                }
                try (Statement statement = connection.createStatement()) {
                    statement.execute(worker == 0 && n == 1 && !client.first_statement.isEmpty() ? client.first_statement
                        : "INSERT INTO " + client.table + " (client, worker, n) VALUES ("
                            + client.number + ", " + worker + ", " + n + ")");
                }
                if (isTransaction) {
                    connection.commit();
                }
            } catch (Exception e) {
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
