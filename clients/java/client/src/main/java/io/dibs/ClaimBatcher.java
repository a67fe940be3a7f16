package io.dibs;

import io.dibs.ClaimQueue.Pending;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.stream.Collectors;

/**
 * Lets the concurrent claims of a campaign share requests. One is in flight, and the next takes the waiting claims.
 * So batches grow with the load, and a campaign does not wait for the responses of another one.
 */
final class ClaimBatcher {
    static final int MAX_CLAIMS = 256;
    /** The number of campaigns that can have a batch in flight. The other connections stay free for other calls. */
    static final int MAX_BATCHES = Transport.MAX_CONNECTIONS / 2;
    /** A batch of this size looks for no more claims, so that most of Tomcat's 200 threads can work meanwhile. */
    private static final int ENOUGH_CLAIMS = 64;
    /** The server accepts a body of 64 KiB. */
    private static final int MAX_BYTES = 63 * 1024;

    private final Transport transport;
    private final Circuit circuit;
    private final Duration attemptTimeout;
    private final ClaimQueue queue;
    /** The turns of the queue limit the threads, and an idle one ends. After {@link #close}, a discarded task has no claims left. */
    private final ExecutorService senders = new ThreadPoolExecutor(0, Integer.MAX_VALUE, 1, TimeUnit.MINUTES, new SynchronousQueue<>(),
            Thread.ofPlatform().name("dibs-claims-", 0).daemon().inheritInheritableThreadLocals(false).factory(),
            new ThreadPoolExecutor.DiscardPolicy());

    ClaimBatcher(Transport transport, Circuit circuit, int capacity, Duration attemptTimeout) {
        this.transport = transport;
        this.circuit = circuit;
        this.attemptTimeout = attemptTimeout;
        queue = new ClaimQueue(capacity, MAX_BATCHES);
    }

    /** Makes one attempt of a claim. */
    Response send(String campaign, byte[] entry, Duration timeLeft, Circuit.Call call) throws AttemptFailure {
        Pending claim = new Pending(campaign, entry, new CompletableFuture<>());
        boolean beginsTurn = queue.add(claim);
        if (beginsTurn) {
            senders.execute(() -> sendInTurns(campaign));
        }

        try {
            return awaitResponse(claim, call, System.nanoTime() + timeLeft.toNanos());
        } catch (ExecutionException failed) {
            throw failed.getCause() instanceof AttemptFailure failure ? failure : AttemptFailure.temporary(failed.getCause(), true);
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
            throw AttemptFailure.permanent(interrupted, !queue.remove(claim));
        }
    }

    int waiting() {
        return queue.size();
    }

    void close() {
        AttemptFailure closed = AttemptFailure.permanent(new IllegalStateException("the client is closed"), false);
        queue.close().forEach(claim -> claim.response().completeExceptionally(closed));
        senders.shutdownNow();
    }

    /** A claim that gives up has had no effect only if it is still in the queue. */
    private Response awaitResponse(Pending claim, Circuit.Call call, long deadline)
            throws AttemptFailure, ExecutionException, InterruptedException {
        while (true) {
            try {
                return claim.response().get(Math.min(deadline - System.nanoTime(), Retries.CHECK_NANOS), TimeUnit.NANOSECONDS);
            } catch (TimeoutException waiting) {
                if (deadline - System.nanoTime() <= 0) {
                    throw AttemptFailure.permanent(new TimeoutException("no response within the timeout"), !queue.remove(claim));
                }
                if (!call.tryContinue()) {
                    throw circuit.toFailure(!queue.remove(claim));
                }
            }
        }
    }

    private void sendInTurns(String firstCampaign) {
        for (String campaign = firstCampaign; campaign != null; campaign = queue.passTurn(campaign)) {
            List<Pending> claims = takeBatch(campaign);
            // The claims can have given up since the turn began.
            if (!claims.isEmpty()) {
                sendWithinSizeLimit(claims);
            }
        }
    }

    private List<Pending> takeBatch(String campaign) {
        List<Pending> claims = new ArrayList<>();
        queue.fill(campaign, claims, 1);
        do {
            // On a busy processor, this lets runnable threads add their claims. On an idle one, it returns at once.
            Thread.yield();
        } while (queue.fill(campaign, claims, MAX_CLAIMS) && claims.size() < ENOUGH_CLAIMS);
        return claims;
    }

    /** A claim that is too large leaves alone, so only it is rejected. */
    private void sendWithinSizeLimit(List<Pending> claims) {
        if (claims.size() > 1 && claims.stream().mapToInt(claim -> claim.entry().length + 1).sum() > MAX_BYTES) {
            sendWithinSizeLimit(claims.subList(0, claims.size() / 2));
            sendWithinSizeLimit(claims.subList(claims.size() / 2, claims.size()));
            return;
        }
        try {
            List<Response> responses = exchange(claims);
            for (int index = 0; index < claims.size(); index++) {
                claims.get(index).response().complete(responses.get(index));
            }
        } catch (AttemptFailure | RuntimeException failure) {
            claims.forEach(claim -> claim.response().completeExceptionally(failure));
        }
    }

    private List<Response> exchange(List<Pending> claims) throws AttemptFailure {
        String body = claims.stream().map(claim -> new String(claim.entry(), StandardCharsets.UTF_8))
                .collect(Collectors.joining(",", "{\"claims\":[", "]}"));
        Request request = Request.post(body.getBytes(StandardCharsets.UTF_8), null, "claims");
        return transport.send(request, attemptTimeout, circuit, batch -> split(batch, claims.size()));
    }

    private static List<Response> split(Response batch, int claims) {
        if (!batch.isSuccess()) {
            return Collections.nCopies(claims, batch);
        }
        return batch.body().getAsJsonArray("results").asList().stream().map(result -> Response.inBatch(result.getAsJsonObject())).toList();
    }
}
