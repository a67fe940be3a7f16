package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.security.SecureRandom;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.regex.Pattern;
import javax.sql.DataSource;
import org.awaitility.core.ThrowingRunnable;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.security.crypto.bcrypt.BCrypt;

/**
 * MariaDB, Dibs, the shop and nginx as processes on loopback. They use the files of this example, with free ports.
 * Their data and logs are in target/stack-*.
 */
class Stack implements AutoCloseable {
    private static final String DIBS = System.getenv().getOrDefault("DIBS", "dibs");
    private static final String PASSWORD_HASH = BCrypt.hashpw("secret", BCrypt.gensalt(4));

    /** A member who is signed in, with one client for each kind of login. */
    record Member(long id, Http jwt, Http session) {}

    /** Where an order uses its coupon. */
    enum Checkout {
        OWN_TABLE("dibs/coupon-table.toml", "default"),
        THROUGH_DIBS("dibs/coupon-table-redeem.toml", "redeem");

        final String couponTable;
        final String profile;

        Checkout(String couponTable, String profile) {
            this.couponTable = couponTable;
            this.profile = profile;
        }
    }

    private final Checkout checkout;
    private final Path folder = Files.createTempDirectory(Path.of("target").toAbsolutePath(), "stack-");
    private final Map<String, Integer> ports = findFreePorts("3000", "3306", "8000", "8080", "8081", "9092");
    private final String adminKey = UUID.randomUUID().toString();
    private final Map<String, String> environment = new HashMap<>();
    private final List<Server> servers = new ArrayList<>();
    private final AtomicLong lastMemberId = new AtomicLong(4710);

    final String url = withFreePorts("http://127.0.0.1:8000");
    final Http admin = Http.bearer(withFreePorts("http://127.0.0.1:8080"), adminKey);
    final int mariadbPort = ports.get("3306");
    final DataSource dataSource = connectAsRoot("shop");
    final JdbcClient database = JdbcClient.create(dataSource);
    Server mariadb, dibs, shop, nginx;

    Stack(Checkout checkout) throws IOException {
        this.checkout = checkout;
    }

    void start() throws Exception {
        byte[] secret = new byte[64];
        new SecureRandom().nextBytes(secret);
        environment.putAll(Map.of("JWT_SECRET", Base64.getEncoder().encodeToString(secret), "DB_PASSWORD", "shop",
                "DIBS_LEDGER_PASSWORD", "change-me", "DIBS_ADMIN_KEY", adminKey, "DIBS_URL", admin.url()));
        Files.createDirectory(folder.resolve("dibs"));
        for (String file : List.of("nginx.conf", "dibs/location.conf", "dibs/dibs.toml", "dibs/summer.json")) {
            Files.writeString(folder.resolve(file), read(file));
        }
        // One test has a campaign for guests, which has no data and so gets no rows.
        Files.writeString(folder.resolve(checkout.couponTable), "skip_without_data = true\n" + read(checkout.couponTable));
        startMariadb();
        startDibs();
        startShop();
        startNginx();
    }

    private void startMariadb() throws Exception {
        String data = "--datadir=" + folder.resolve("mariadb");
        String user = "--user=" + System.getProperty("user.name");
        String log = "--innodb-log-file-size=8M";
        run("mariadb-install-db", "--no-defaults", data, user, log, "--auth-root-authentication-method=normal", "--skip-test-db");
        JdbcClient root = JdbcClient.create(connectAsRoot(""));
        mariadb = new Server(command(findDaemon("mariadbd"), "--no-defaults", data, user, log, "--bind-address=127.0.0.1",
                "--port=" + mariadbPort, "--socket=socket", "--skip-name-resolve", "--character-set-server=utf8mb4",
                "--loose-innodb-snapshot-isolation=ON"), // The default of newer versions.
                folder.resolve("mariadb.log"), () -> root.sql("SELECT true").query(Boolean.class).single());
        launch(mariadb);
        root.sql("CREATE DATABASE shop; CREATE USER shop IDENTIFIED BY 'shop'; GRANT ALL ON shop.* TO shop").update();
        database.sql(read("schema.sql")).update();
        database.sql(read("dibs/user.sql")).update();
        database.sql(read("dibs/notification.sql")).update();
    }

    private void startDibs() throws Exception {
        Path secret = Files.writeString(folder.resolve("jwt.secret"), environment.get("JWT_SECRET") + "\n");
        Files.setPosixFilePermissions(secret, PosixFilePermissions.fromString("rw-------"));
        dibs = new Server(command(DIBS, "serve", "--config", "dibs/dibs.toml", "--coupon-table", checkout.couponTable),
                folder.resolve("dibs.log"), () -> admin.get("/readyz").status() == 200);
        launch(dibs);
        run(DIBS, "campaign", "apply", "dibs/summer.json");
        environment.put("DIBS_KEY", run(DIBS, "key", "create", "shop", "--role", "backend").strip());
    }

    /** Starts the shop, or replaces it by one with other options. */
    void startShop(String... options) throws Exception {
        if (shop != null) {
            shop.kill();
        }
        Files.writeString(folder.resolve("application.properties"), read("src/main/resources/application.properties"));
        String java = Path.of(System.getProperty("java.home"), "bin", "java").toString();
        ProcessBuilder command = command(java, "-XX:TieredStopAtLevel=1", "-Xmx256m", "-cp", System.getProperty("java.class.path"),
                Shop.class.getName(), "--spring.profiles.active=" + checkout.profile, "--dibs.sweep-interval=500ms",
                // A restarted shop replaces the killed consumer without waiting for its session timeout.
                "--spring.kafka.consumer.properties.group.instance.id=shop");
        command.command().addAll(List.of(options));
        shop = new Server(command, folder.resolve("shop.log"),
                () -> Http.anonymous(withFreePorts("http://127.0.0.1:3000")).get("/coupons").status() == 401);
        launch(shop);
    }

    /** Without a master, nginx is one process. So no worker survives kill -9. */
    private void startNginx() throws Exception {
        Files.writeString(folder.resolve("main.conf"), """
                daemon off; master_process off; pid nginx.pid;
                events { worker_connections 1024; }
                http {
                    access_log off;
                    client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; uwsgi_temp_path temp; scgi_temp_path temp;
                    include nginx.conf;
                }
                """);
        nginx = new Server(command(findDaemon("nginx"), "-p", folder + "/", "-c", "main.conf", "-e", "stderr"),
                folder.resolve("nginx.log"), () -> Http.anonymous(url).get("/dibs/readyz").status() == 200);
        launch(nginx);
    }

    private DataSource connectAsRoot(String name) {
        return new DriverManagerDataSource("jdbc:mariadb://127.0.0.1:%d/%s?user=root&allowMultiQueries=true".formatted(mariadbPort, name));
    }

    private void launch(Server server) throws IOException {
        servers.add(0, server);
        server.start();
    }

    @Override
    public void close() {
        servers.forEach(Server::kill);
    }

    Member addMember(int points) throws Exception {
        long id = lastMemberId.incrementAndGet();
        database.sql("INSERT INTO member VALUES (?, ?, ?, ?)").params(id, id + "@example.com", PASSWORD_HASH, points).update();
        return signIn(id);
    }

    Member signIn(long id) throws IOException, InterruptedException {
        Http.Answer answer = Http.anonymous(url).post("/login", "{\"email\":\"%d@example.com\",\"password\":\"secret\"}".formatted(id));
        if (answer.status() != 200) {
            throw new IOException("The login failed with " + answer.status());
        }
        String cookie = answer.headers().firstValue("Set-Cookie").orElseThrow().split(";")[0];
        return new Member(id, Http.bearer(url, answer.json().get("accessToken").asString()), new Http(url, "Cookie", cookie));
    }

    /** Runs `dibs audit`, which fails if it finds a difference. */
    String audit() throws Exception {
        return run(DIBS, "audit");
    }

    /** Repeats assertions until they hold. */
    static void eventually(ThrowingRunnable assertions) {
        await().atMost(Server.PATIENCE).pollInSameThread()
                .pollDelay(Duration.ZERO).pollInterval(Duration.ofMillis(100)).untilAsserted(assertions);
    }

    /** Runs a command to its end, and returns its output. */
    private String run(String... arguments) throws Exception {
        Path output = folder.resolve("command.out");
        Path errors = folder.resolve("command.err");
        Process process = command(arguments).redirectOutput(output.toFile()).redirectError(errors.toFile()).start();
        process.waitFor(Server.PATIENCE.toSeconds(), TimeUnit.SECONDS);
        assertThat(process.destroyForcibly().waitFor())
                .as("%s%n%s%s", String.join(" ", arguments), Files.readString(output), Files.readString(errors)).isZero();
        return Files.readString(output);
    }

    private ProcessBuilder command(String... arguments) {
        ProcessBuilder command = new ProcessBuilder(arguments).directory(folder.toFile());
        // Variables win over dibs.toml, and could name a real ledger.
        command.environment().keySet().removeIf(name -> name.startsWith("DIBS_") || name.startsWith("SPRING_"));
        command.environment().putAll(environment);
        return command;
    }

    /** Debian installs servers outside the PATH of ordinary users. */
    private static String findDaemon(String name) {
        return Files.isExecutable(Path.of("/usr/sbin", name)) ? "/usr/sbin/" + name : name;
    }

    private String read(String file) throws IOException {
        return withFreePorts(Files.readString(Path.of(file)));
    }

    private String withFreePorts(String text) {
        return Pattern.compile("(?<=127\\.0\\.0\\.1:|server\\.port=)\\d+").matcher(text).replaceAll(port -> ports.get(port.group()).toString());
    }

    /** Stays below the ports of outgoing connections. One of those could take the port of a server that is down. */
    private static Map<String, Integer> findFreePorts(String... usualPorts) {
        Map<String, Integer> ports = new HashMap<>();
        for (int port = new SecureRandom().nextInt(10_000, 30_000); ports.size() < usualPorts.length; port++) {
            try (ServerSocket socket = new ServerSocket(port, 1, InetAddress.getLoopbackAddress())) {
                ports.put(usualPorts[ports.size()], socket.getLocalPort());
            } catch (IOException inUse) {
                continue;
            }
        }
        return ports;
    }
}
