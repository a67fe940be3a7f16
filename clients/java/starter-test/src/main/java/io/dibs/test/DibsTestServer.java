package io.dibs.test;

import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.time.Instant;
import java.util.UUID;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;
import org.springframework.boot.json.JsonParserFactory;

/**
 * A Dibs server whose clock a test can move.
 *
 * <p>A JVM runs one at a time, because cached contexts share their database. It starts again, empty, for a context with other settings.
 */
public final class DibsTestServer {
    static final String KEY = UUID.randomUUID().toString();

    private static final Object LOCK = new Object();
    private static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    private static final Duration REQUEST_TIMEOUT = Duration.ofMinutes(5);
    private static @Nullable RunningServer running;
    private static @Nullable ServerSettings runningSettings;

    private final Supplier<ServerSettings> settings;

    static {
        Runtime.getRuntime().addShutdownHook(new Thread(DibsTestServer::stop));
    }

    DibsTestServer(Supplier<ServerSettings> settings) {
        this.settings = settings;
    }

    /** Waits until every coupon is in the database. Fails if the database has rejected a row. */
    public void settle() {
        advance(Duration.ZERO);
    }

    /** Moves the clock by whole seconds, waits for everything that becomes due, and {@linkplain #settle() settles}. */
    public void advance(Duration time) {
        String moved = send(request("clock/advance").POST(HttpRequest.BodyPublishers.ofString("{\"seconds\":" + time.toSeconds() + "}")));
        if (JsonParserFactory.getJsonParser().parseMap(moved).get("waiting_coupons") instanceof Number waiting && waiting.longValue() > 0) {
            throw new IllegalStateException("The database has rejected the rows of some coupons. If they need a member or a policy, "
                    + "commit that first: a @Transactional test never commits.\n" + send(request("ledger")));
        }
    }

    /** Returns the time of the server. Your application's clock does not follow it. */
    public Instant now() {
        return Instant.parse(JsonParserFactory.getJsonParser().parseMap(send(request("clock"))).get("now").toString());
    }

    /**
     * Forgets all campaigns, and returns to {@link AutoConfigureDibs#clockStart}, or else to the real time.
     * Delete the rows of your own tables afterwards.
     */
    public void reset() {
        synchronized (LOCK) {
            stop();
            start();
        }
    }

    /** Returns the address of the server, which changes with each reset. */
    public URI url() {
        return start().url();
    }

    /** Returns the admin key, for requests that the client does not cover. */
    public String adminKey() {
        return KEY;
    }

    private RunningServer start() {
        synchronized (LOCK) {
            ServerSettings wanted = settings.get();
            if (running == null || !wanted.equals(runningSettings)) {
                stop();
                running = launch(wanted);
                runningSettings = wanted;
            }
            return running;
        }
    }

    /** Runs a server only for the effect of its start on the database. */
    static void startAndStop(ServerSettings settings) {
        synchronized (LOCK) {
            stop();
            launch(settings).stop();
        }
    }

    private static RunningServer launch(ServerSettings settings) {
        return ServerProcess.findProgram().<RunningServer>map(program -> new ServerProcess(program, settings))
                .orElseGet(() -> new ServerContainer(settings));
    }

    static void stop() {
        synchronized (LOCK) {
            RunningServer stopped = running;
            running = null;
            if (stopped != null) {
                stopped.stop();
            }
        }
    }

    private HttpRequest.Builder request(String path) {
        return HttpRequest.newBuilder(URI.create(url() + "/v1/" + path)).header("Authorization", "Bearer " + KEY).timeout(REQUEST_TIMEOUT);
    }

    private String send(HttpRequest.Builder request) {
        try {
            HttpResponse<String> response = HTTP.send(request.build(), HttpResponse.BodyHandlers.ofString());
            if (response.statusCode() != 200) {
                throw new IOException(response.body());
            }
            return response.body();
        } catch (IOException failure) {
            throw new IllegalStateException("Dibs has failed: " + failure.getMessage() + "\n" + start().log(), failure);
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException(interrupted);
        }
    }
}
