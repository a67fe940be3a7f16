package io.dibs;

import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.stream.Stream;

/** A real server. Closing it is a kill -9. */
record Node(Process process, String url) implements AutoCloseable {
    static final String KEY = "0123456789abcdef";

    static Node start(Path data, String... flags) throws IOException {
        return startWithoutKey(data, Stream.concat(Stream.of("--admin-key", KEY), Stream.of(flags)).toArray(String[]::new));
    }

    static Node startWithoutKey(Path data, String... flags) throws IOException {
        ProcessBuilder command = new ProcessBuilder(require("DIBS"), "serve", "--listen", "127.0.0.1:0", "--data", data.toString())
                .redirectError(ProcessBuilder.Redirect.INHERIT);
        command.command().addAll(List.of(flags));
        command.environment().clear();
        Process process = command.start();
        return new Node(process, process.inputReader().readLine().replace("dibs is listening on ", ""));
    }

    static String require(String variable) {
        return Objects.requireNonNull(System.getenv(variable), "Run clients/java/check, which sets " + variable);
    }

    static DibsBuilder client(String... urls) {
        return Dibs.builder().url(urls).key(KEY).timeout(Duration.ofSeconds(90)).circuitOpensAfter(Duration.ofSeconds(90));
    }

    @Override
    public void close() {
        process.destroyForcibly().onExit().join();
    }
}
