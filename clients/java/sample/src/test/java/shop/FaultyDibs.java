package shop;

import static org.assertj.core.api.Assertions.assertThat;

import com.sun.net.httpserver.HttpServer;
import java.io.Closeable;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.SocketTimeoutException;
import java.net.URI;
import java.nio.file.Path;

/** A real server that keeps its address and its data through each fault. */
final class FaultyDibs implements Closeable {
    static final String KEY = "0123456789abcdef";

    enum Fault {
        KILLED, FROZEN, UNREACHABLE, RESPONDS_503
    }

    private final Path data;
    private final String database;
    /** Outgoing connections use 127.0.0.1, so none of them takes this port while the server is down. */
    private InetSocketAddress address = new InetSocketAddress("127.0.0.2", 0);
    private Process process;

    FaultyDibs(Path data, String database) throws IOException {
        this.data = data;
        this.database = database;
        start();
    }

    URI url() {
        return URI.create("http://" + address.getHostString() + ":" + address.getPort());
    }

    /** The fault lasts until the result is closed. */
    Closeable inject(Fault fault) throws IOException {
        if (fault == Fault.FROZEN) {
            signal("STOP");
            return () -> signal("CONT");
        }
        close();
        Closeable listener = switch (fault) {
            case UNREACHABLE -> dropPackets();
            case RESPONDS_503 -> respond503();
            default -> () -> {};
        };
        return () -> {
            listener.close();
            start();
        };
    }

    @Override
    public void close() {
        process.destroyForcibly().onExit().join();
    }

    private void start() throws IOException {
        ProcessBuilder command = new ProcessBuilder(System.getenv("DIBS"), "serve", "--listen", url().getAuthority(),
                "--admin-key", KEY, "--data", data.toString(), "--ledger", database, "--coupon-table", "table.toml");
        command.environment().clear();
        process = command.redirectError(ProcessBuilder.Redirect.INHERIT).start();
        URI url = URI.create(process.inputReader().readLine().replace("dibs is listening on ", ""));
        address = new InetSocketAddress(url.getHost(), url.getPort());
    }

    private void signal(String name) throws IOException {
        assertThat(new ProcessBuilder("sh", "-c", "kill -" + name + " " + process.pid()).start().onExit().join().exitValue()).isZero();
    }

    /** A listener with a full backlog ignores further connections. */
    private Closeable dropPackets() throws IOException {
        ServerSocket listener = new ServerSocket(address.getPort(), 1, address.getAddress());
        while (true) {
            try (Socket filler = new Socket()) {
                filler.connect(address, 200);
            } catch (SocketTimeoutException full) {
                return listener;
            }
        }
    }

    private Closeable respond503() throws IOException {
        HttpServer proxy = HttpServer.create(address, 0);
        proxy.createContext("/", exchange -> {
            try (exchange) {
                exchange.getResponseHeaders().set("Retry-After", "1");
                exchange.sendResponseHeaders(503, -1);
            }
        });
        proxy.start();
        return () -> proxy.stop(0);
    }
}
