package io.dibs;

import com.google.gson.JsonObject;
import java.io.IOException;
import java.io.OutputStream;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.security.cert.CertificateException;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import java.util.function.Supplier;
import javax.net.ssl.SSLPeerUnverifiedException;
import org.apache.hc.client5.http.DnsResolver;
import org.apache.hc.client5.http.classic.methods.HttpUriRequestBase;
import org.apache.hc.client5.http.config.ConnectionConfig;
import org.apache.hc.client5.http.config.TlsConfig;
import org.apache.hc.client5.http.impl.classic.CloseableHttpClient;
import org.apache.hc.client5.http.impl.classic.HttpClients;
import org.apache.hc.client5.http.impl.io.PoolingHttpClientConnectionManager;
import org.apache.hc.client5.http.impl.io.PoolingHttpClientConnectionManagerBuilder;
import org.apache.hc.client5.http.utils.DateUtils;
import org.apache.hc.core5.http.ClassicHttpResponse;
import org.apache.hc.core5.http.ContentType;
import org.apache.hc.core5.http.Header;
import org.apache.hc.core5.http.io.entity.ByteArrayEntity;
import org.apache.hc.core5.http.io.entity.EntityUtils;
import org.apache.hc.core5.http.io.entity.HttpEntityWrapper;
import org.apache.hc.core5.io.CloseMode;
import org.apache.hc.core5.util.TimeValue;
import org.jspecify.annotations.Nullable;

/** Sends single requests to the nodes. It never retries. */
final class Transport {
    /** Tomcat has 200 threads by default. */
    static final int MAX_CONNECTIONS = 256;
    private static final int MAX_RESPONSE_BYTES = 32 << 20;
    /** Allows for one lost packet, which TCP sends again after a second. */
    private static final long MAX_CONNECT_MS = 1_200;
    /** A maintenance page can name hours, and would keep the client away long after the maintenance. */
    private static final long MAX_RETRY_AFTER_SECONDS = 60;

    /** A node that postpones writes can still serve reads. */
    private final Nodes readNodes;
    private final Nodes writeNodes;
    private final Addresses addresses;
    private final @Nullable String key;
    private final @Nullable String operatorKey;
    private final Duration attemptTimeout;
    private final PoolingHttpClientConnectionManager pool;
    private final OncePerSecond closings = new OncePerSecond(System::nanoTime);
    private final CloseableHttpClient http;
    private volatile boolean isClosed;

    Transport(Supplier<List<URI>> urls, DnsResolver resolver, @Nullable String key, @Nullable String operatorKey, Duration attemptTimeout) {
        readNodes = new Nodes(urls, System::nanoTime);
        writeNodes = new Nodes(urls, System::nanoTime);
        addresses = new Addresses(resolver);
        this.key = key;
        this.operatorKey = operatorKey;
        this.attemptTimeout = attemptTimeout;
        ConnectionConfig connections = ConnectionConfig.custom()
                // This applies to each address of a name, and leaves time for the next one.
                .setConnectTimeout(Math.min(attemptTimeout.toMillis() / 2, MAX_CONNECT_MS), TimeUnit.MILLISECONDS)
                .setSocketTimeout(Math.toIntExact(attemptTimeout.toMillis()), TimeUnit.MILLISECONDS)
                // A firewall drops idle connections without notice.
                .setTimeToLive(TimeValue.ofMinutes(3))
                .setValidateAfterInactivity(TimeValue.ofSeconds(1)).build();
        pool = PoolingHttpClientConnectionManagerBuilder.create().setDnsResolver(addresses)
                .setDefaultTlsConfig(TlsConfig.custom().setHandshakeTimeout(attemptTimeout.toMillis(), TimeUnit.MILLISECONDS).build())
                .setDefaultConnectionConfig(connections).setMaxConnTotal(MAX_CONNECTIONS).setMaxConnPerRoute(MAX_CONNECTIONS).build();
        // This client has no retries, redirects or cookies. It also offers no upgrade to TLS, which Envoy would reject.
        http = HttpClients.createMinimal(pool);
    }

    Response send(Request request, Duration timeLeft, Circuit circuit) throws AttemptFailure {
        return send(request, timeLeft, circuit, List::of).getFirst();
    }

    /** {@code split} returns the response of each call that shares the request. */
    List<Response> send(Request request, Duration timeLeft, Circuit circuit, Function<Response, List<Response>> split)
            throws AttemptFailure {
        if (isClosed) {
            throw AttemptFailure.permanent(new IllegalStateException("the client is closed"), false);
        }
        Nodes nodes = request.body() == null ? readNodes : writeNodes;
        Nodes.Target node = nodes.choose(circuit);
        HttpUriRequestBase message = toMessage(node.url(), request);
        List<Response> responses;
        try {
            responses = split.apply(execute(message, timeLeft));
        } catch (IOException | IllegalStateException failure) {
            if (nodes.leave(node, Duration.ZERO)) {
                addresses.rotate(message.getAuthority().getHostName());
            }
            closeIdleConnections();
            String why = node.url() + ": " + (message.isCancelled() ? "no response in time" : failure.getMessage());
            circuit.recordFailure(why);
            IOException cause = new IOException(why, failure);
            boolean isSent = message.getEntity() instanceof Body body && body.isSent;
            boolean isUntrusted = failure instanceof SSLPeerUnverifiedException || failure.getCause() instanceof CertificateException;
            throw isUntrusted && node.isOnlyNode() ? AttemptFailure.permanent(cause, isSent) : AttemptFailure.temporary(cause, isSent);
        }
        for (Response response : responses) {
            if (response.kind().isOfNode()) {
                nodes.leave(node, response.retryAfter());
            }
        }
        if (responses.stream().anyMatch(Response::isOfUnreadyNode)) {
            closeIdleConnections();
        }
        if (responses.stream().allMatch(response -> response.kind().isTemporary())) {
            circuit.recordFailure(node.url() + ": " + responses.getFirst().outcome());
        } else {
            circuit.recordUsefulResponse();
        }
        return responses;
    }

    /** A load balancer or a name can lead to a healthy node, but only for a new connection. */
    private void closeIdleConnections() {
        if (closings.tryBegin()) {
            pool.closeIdle(TimeValue.ZERO_MILLISECONDS);
        }
    }

    private Response execute(HttpUriRequestBase message, Duration timeLeft) throws IOException {
        // A socket's timeout covers neither the connection nor a response that arrives slowly.
        CompletableFuture<@Nullable Void> done = new CompletableFuture<>();
        done.orTimeout(Math.min(timeLeft.toNanos(), attemptTimeout.toNanos()), TimeUnit.NANOSECONDS).exceptionally(_ -> {
            message.cancel();
            return null;
        });
        try {
            return http.execute(message, Transport::read);
        } finally {
            done.complete(null);
        }
    }

    void close() {
        isClosed = true;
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
            message.setEntity(new Body(request.body(), request.mediaType()));
        }
        return message;
    }

    private static Response read(ClassicHttpResponse message) throws IOException {
        byte[] bytes = message.getEntity() == null ? new byte[0] : EntityUtils.toByteArray(message.getEntity(), MAX_RESPONSE_BYTES);
        Optional<JsonObject> body = Json.parseObject(new String(bytes, StandardCharsets.UTF_8));
        // The error page of a proxy is no JSON.
        Response response = new Response(message.getCode(), body.orElseGet(JsonObject::new), readRetryAfter(message));
        if (response.isSuccess() && body.isEmpty()) {
            throw new IOException("the response is not JSON");
        }
        return response;
    }

    private static Duration readRetryAfter(ClassicHttpResponse message) {
        Header header = message.getFirstHeader("Retry-After");
        return header == null ? Duration.ZERO : parseRetryAfter(header.getValue(), Instant.now());
    }

    static Duration parseRetryAfter(String value, Instant now) {
        long seconds;
        if (value.matches("[0-9]{1,18}")) {
            seconds = Long.parseLong(value);
        } else {
            Instant date = DateUtils.parseStandardDate(value);
            seconds = date == null ? 0 : Math.max(0, date.getEpochSecond() - now.getEpochSecond());
        }
        return Duration.ofSeconds(Math.min(seconds, MAX_RETRY_AFTER_SECONDS));
    }

    /** Every write has a body, so a request that fails before its body is sent has had no effect. */
    private static final class Body extends HttpEntityWrapper {
        private boolean isSent;

        Body(byte[] content, String mediaType) {
            super(new ByteArrayEntity(content, ContentType.create(mediaType)));
        }

        @Override
        public void writeTo(OutputStream connection) throws IOException {
            isSent = true;
            super.writeTo(connection);
        }
    }
}
