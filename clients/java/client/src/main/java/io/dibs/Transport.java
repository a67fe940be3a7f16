package io.dibs;

import com.google.gson.JsonObject;
import java.io.IOException;
import java.net.ConnectException;
import java.net.URI;
import java.net.UnknownHostException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;
import javax.net.ssl.SSLHandshakeException;
import org.apache.hc.client5.http.ConnectTimeoutException;
import org.apache.hc.client5.http.classic.methods.HttpUriRequestBase;
import org.apache.hc.client5.http.config.ConnectionConfig;
import org.apache.hc.client5.http.impl.classic.CloseableHttpClient;
import org.apache.hc.client5.http.impl.classic.HttpClients;
import org.apache.hc.client5.http.impl.io.PoolingHttpClientConnectionManagerBuilder;
import org.apache.hc.core5.http.ClassicHttpResponse;
import org.apache.hc.core5.http.ContentType;
import org.apache.hc.core5.http.io.entity.ByteArrayEntity;
import org.apache.hc.core5.http.io.entity.EntityUtils;
import org.apache.hc.core5.io.CloseMode;
import org.apache.hc.core5.util.TimeValue;
import org.jspecify.annotations.Nullable;

/** Sends single requests to the nodes. It never retries. */
final class Transport {
    /** Tomcat has 200 threads by default. */
    private static final int MAX_CONNECTIONS = 256;
    private static final int MAX_RESPONSE_BYTES = 32 << 20;

    private final Supplier<List<URI>> urls;
    private final @Nullable String key;
    private final @Nullable String operatorKey;
    private final Duration attemptTimeout;
    private final CloseableHttpClient http;
    /** Counts the changes of the node. Staying with one node keeps the claims in their order. */
    private final AtomicInteger node = new AtomicInteger();

    Transport(Supplier<List<URI>> urls, @Nullable String key, @Nullable String operatorKey, Duration attemptTimeout) {
        this.urls = urls;
        this.key = key;
        this.operatorKey = operatorKey;
        this.attemptTimeout = attemptTimeout;
        ConnectionConfig connections = ConnectionConfig.custom()
                .setConnectTimeout(attemptTimeout.toMillis(), TimeUnit.MILLISECONDS)
                .setSocketTimeout(Math.toIntExact(attemptTimeout.toMillis()), TimeUnit.MILLISECONDS)
                // A firewall drops idle connections without notice.
                .setTimeToLive(TimeValue.ofMinutes(3))
                .setValidateAfterInactivity(TimeValue.ofSeconds(1)).build();
        // This client has no retries, redirects or cookies. It also offers no upgrade to TLS, which Envoy would reject.
        http = HttpClients.createMinimal(PoolingHttpClientConnectionManagerBuilder.create().useSystemProperties()
                .setDefaultConnectionConfig(connections).setMaxConnTotal(MAX_CONNECTIONS).setMaxConnPerRoute(MAX_CONNECTIONS).build());
    }

    int currentNode() {
        return node.get();
    }

    /** Moves on to the next node, unless another request has already done so. */
    void leave(int failed) {
        node.compareAndSet(failed, failed + 1);
    }

    Response send(int number, Request request, Duration timeLeft) throws AttemptFailure {
        List<URI> nodes = urls.get();
        URI url = nodes.get(Math.floorMod(number, nodes.size()));
        HttpUriRequestBase message = toMessage(url, request);
        // A socket's timeout covers neither the connection nor a response that arrives slowly.
        CompletableFuture<@Nullable Void> done = new CompletableFuture<>();
        done.orTimeout(Math.min(timeLeft.toNanos(), attemptTimeout.toNanos()), TimeUnit.NANOSECONDS).exceptionally(late -> {
            message.cancel();
            return null;
        });
        try {
            Response response = http.execute(message, Transport::read);
            if (response.status() >= 500) {
                leave(number);
            }
            return response;
        } catch (IOException | IllegalStateException failure) {
            leave(number);
            boolean isUnsent = failure instanceof ConnectException || failure instanceof ConnectTimeoutException
                    || failure instanceof UnknownHostException || failure instanceof SSLHandshakeException;
            String why = message.isCancelled() ? "no response in time" : failure.getMessage();
            throw AttemptFailure.temporary(new IOException(url + ": " + why, failure), !isUnsent);
        } finally {
            done.complete(null);
        }
    }

    void close() {
        http.close(CloseMode.IMMEDIATE);
    }

    private HttpUriRequestBase toMessage(URI url, Request request) {
        HttpUriRequestBase message = new HttpUriRequestBase(request.body() == null ? "GET" : "POST", URI.create(url + request.target()));
        message.setHeader("User-Agent", "dibs-java");
        String token = request.isOfOperator() ? operatorKey : key;
        if (token != null && !token.isBlank()) {
            message.setHeader("Authorization", "Bearer " + token.strip());
        }
        if (request.idempotencyKey() != null) {
            message.setHeader("Idempotency-Key", request.idempotencyKey());
        }
        if (request.body() != null) {
            message.setEntity(new ByteArrayEntity(request.body(), ContentType.APPLICATION_JSON));
        }
        return message;
    }

    private static Response read(ClassicHttpResponse message) throws IOException {
        byte[] bytes = message.getEntity() == null ? new byte[0] : EntityUtils.toByteArray(message.getEntity(), MAX_RESPONSE_BYTES);
        Optional<JsonObject> body = Json.parseObject(new String(bytes, StandardCharsets.UTF_8));
        // The error page of a proxy is no JSON.
        Response response = new Response(message.getCode(), body.orElseGet(JsonObject::new));
        if (response.isSuccess() && body.isEmpty()) {
            throw new IOException("the response is not JSON");
        }
        return response;
    }
}
