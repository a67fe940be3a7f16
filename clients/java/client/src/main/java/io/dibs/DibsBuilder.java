package io.dibs;

import java.net.URI;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.function.LongSupplier;
import java.util.function.Supplier;
import org.apache.hc.client5.http.DnsResolver;
import org.apache.hc.client5.http.SystemDefaultDnsResolver;
import org.jspecify.annotations.Nullable;

/** The settings of a {@link Dibs} client. */
public final class DibsBuilder {
    private Supplier<List<URI>> urls = () -> List.of(URI.create("http://127.0.0.1:8080"));
    private @Nullable String key;
    private @Nullable String operatorKey;
    private Duration timeout = Duration.ofSeconds(10);
    /** Slightly longer than one attempt with the default timeout, so that one dead connection does not open the breaker. */
    private Duration circuitOpensAfter = Duration.ofMillis(3_500);
    private DnsResolver resolver = SystemDefaultDnsResolver.INSTANCE;
    private LongSupplier circuitClock = System::nanoTime;
    private int maxWaitingClaims = 10_000;
    private final List<CallListener> listeners = new ArrayList<>();

    DibsBuilder() {}

    /** Sets the nodes of one installation, or their load balancer. The client uses one until it fails, and then the next. */
    public DibsBuilder url(String... nodes) {
        List<URI> parsed = Arrays.stream(nodes).map(node -> URI.create(node.strip().replaceFirst("(/v1)?/*$", ""))).toList();
        if (parsed.isEmpty() || !parsed.stream().allMatch(url -> url.toString().matches("https?://[^@?#]+"))) {
            throw new IllegalArgumentException("The URL of Dibs must look like http://HOST:8080");
        }
        return urls(() -> parsed);
    }

    /** Sets nodes that can change. Each request asks the supplier for at least one URL, without a slash at its end. */
    public DibsBuilder urls(Supplier<List<URI>> nodes) {
        urls = nodes;
        return this;
    }

    /** Sets the API key with the role {@code backend}. */
    public DibsBuilder key(@Nullable String value) {
        key = value;
        return this;
    }

    /** Sets the API key with the role {@code operator}, which creates and changes campaigns. Defaults to the other key. */
    public DibsBuilder operatorKey(@Nullable String value) {
        operatorKey = value;
        return this;
    }

    /** Sets the time limit of a call with all its retries. One attempt gets a third of it. */
    public DibsBuilder timeout(Duration value) {
        if (value.toMillis() < 100) {
            throw new IllegalArgumentException("The timeout of Dibs is " + value.toMillis() + " ms. Give it at least 100 ms, such as 10s");
        }
        timeout = value;
        return this;
    }

    /** Limits the claims that wait to be sent, in all campaigns together. Further ones get {@link UnavailableException} at once. */
    public DibsBuilder maxWaitingClaims(int value) {
        if (value < 1) {
            throw new IllegalArgumentException("At least one claim must be able to wait");
        }
        maxWaitingClaims = value;
        return this;
    }

    /** Sets the time without a useful response after which only a few calls keep trying. Defaults to 3.5 seconds. */
    public DibsBuilder circuitOpensAfter(Duration value) {
        if (value.toSeconds() < 1) {
            throw new IllegalArgumentException("The circuit breaker of Dibs must wait at least one second before it opens");
        }
        circuitOpensAfter = value;
        return this;
    }

    DibsBuilder circuitClock(LongSupplier nanos) {
        circuitClock = nanos;
        return this;
    }

    DibsBuilder resolver(DnsResolver value) {
        resolver = value;
        return this;
    }

    public DibsBuilder addListener(CallListener listener) {
        listeners.add(listener);
        return this;
    }

    /** Returns the client. It connects at its first call. */
    public Dibs build() {
        Duration attemptTimeout = timeout.dividedBy(3);
        Transport transport = new Transport(urls, resolver, key, operatorKey != null ? operatorKey : key, attemptTimeout);
        Circuits circuits = new Circuits(circuitOpensAfter, circuitClock);
        ClaimBatcher batcher = new ClaimBatcher(transport, circuits.of("claim"), maxWaitingClaims, attemptTimeout);
        return new Dibs(transport, batcher, new Retries(timeout, circuits, List.copyOf(listeners)), null, response -> {});
    }
}
