package io.dibs;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import java.io.IOException;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** The server holds each batch until the test releases a response for its campaign. */
@Timeout(120)
class ClaimBatcherTest {
    private static final int MAX_WAITING = 3;
    private static final String SOLD_OUT = """
            {"status": 409, "problem": {"type": "urn:dibs:problem:sold_out", "verdict": "sold_out"}}""";

    private final ExecutorService threads = Executors.newVirtualThreadPerTaskExecutor();
    private final Map<String, Semaphore> responses = new ConcurrentHashMap<>();
    private Proxy server;
    private Dibs dibs;

    @BeforeEach
    void start() throws IOException {
        server = new Proxy(call -> {
            List<JsonObject> claims = claimsOf(call);
            responsesOf(claims.getFirst().get("campaign").getAsString()).acquire();
            return new Proxy.Reply(200, "{\"results\": [" + String.join(",", Collections.nCopies(claims.size(), SOLD_OUT)) + "]}");
        });
        // No attempt times out, so only the test ends a batch.
        dibs = Node.client(server.url()).timeout(Duration.ofHours(1)).maxWaitingClaims(MAX_WAITING).build();
    }

    @AfterEach
    void stop() {
        dibs.close();
        server.close();
        threads.shutdownNow();
    }

    @Test
    void a_campaign_keeps_one_batch_in_flight_and_its_order_while_another_one_passes() throws Exception {
        send("slow", "a");
        enqueue("slow", "b");
        Future<ClaimResult> last = enqueue("slow", "c");

        responsesOf("gone").release();
        assertThat(dibs.claim("gone", "x")).hasFieldOrPropertyWithValue("reason", ClaimResult.Reason.SOLD_OUT);
        assertThat(dibs.waitingClaims()).isEqualTo(2);

        responsesOf("slow").release(2);
        last.get();
        assertThat(server.calls).map(ClaimBatcherTest::usersOf).containsExactly(List.of("a"), List.of("x"), List.of("b", "c"));
    }

    @Test
    void past_the_limit_of_batches_a_campaign_leaves_with_the_first_response() throws Exception {
        for (int campaign = 0; campaign < ClaimBatcher.MAX_BATCHES; campaign++) {
            send("c" + campaign, "a");
        }
        responsesOf("gone").release();
        Future<ClaimResult> late = enqueue("gone", "x");
        enqueue("c7", "b");
        assertThat(server.calls).hasSize(ClaimBatcher.MAX_BATCHES);

        responsesOf("c7").release();
        late.get();
        assertThat(usersOf(server.calls.get(ClaimBatcher.MAX_BATCHES))).containsExactly("x");
    }

    @Test
    void all_campaigns_share_the_limit_of_waiting_claims() {
        for (int campaign = 0; campaign < MAX_WAITING; campaign++) {
            send("c" + campaign, "a");
            enqueue("c" + campaign, "b");
        }

        assertThatThrownBy(() -> dibs.claim("other", "x")).isInstanceOf(UnavailableException.class);
    }

    @Test
    void closing_leaves_only_the_sent_claims_of_each_campaign_unknown() {
        List<Future<ClaimResult>> sent = List.of(send("c", "a"), send("d", "a"));
        List<Future<ClaimResult>> unsent = List.of(enqueue("c", "b"), enqueue("d", "b"));

        dibs.close();

        sent.forEach(claim -> assertThatThrownBy(claim::get).hasCauseInstanceOf(OutcomeUnknownException.class));
        unsent.forEach(claim -> assertThatThrownBy(claim::get).hasCauseInstanceOf(UnavailableException.class));
        assertThatThrownBy(() -> dibs.claim("e", "a")).isInstanceOf(UnavailableException.class);
    }

    /** Starts a claim, and waits until the server has it. */
    private Future<ClaimResult> send(String campaign, String user) {
        int before = server.calls.size();
        return startClaim(campaign, user, () -> server.calls.size() > before);
    }

    /** Starts a claim, and waits until the queue has it. */
    private Future<ClaimResult> enqueue(String campaign, String user) {
        int before = dibs.waitingClaims();
        return startClaim(campaign, user, () -> dibs.waitingClaims() > before);
    }

    private Future<ClaimResult> startClaim(String campaign, String user, Callable<Boolean> hasArrived) {
        Future<ClaimResult> result = threads.submit(() -> dibs.claim(campaign, user));
        await().atMost(Duration.ofMinutes(1)).pollInterval(Duration.ofMillis(5)).until(hasArrived);
        return result;
    }

    private Semaphore responsesOf(String campaign) {
        return responses.computeIfAbsent(campaign, _ -> new Semaphore(0));
    }

    private static List<JsonObject> claimsOf(Proxy.Call call) {
        return Json.parseObject(call.body()).orElseThrow().getAsJsonArray("claims").asList().stream()
                .map(JsonElement::getAsJsonObject).toList();
    }

    private static List<String> usersOf(Proxy.Call call) {
        return claimsOf(call).stream().map(entry -> entry.getAsJsonObject("claim").get("user").getAsString()).toList();
    }
}
