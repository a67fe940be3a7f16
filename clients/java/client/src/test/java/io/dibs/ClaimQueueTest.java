package io.dibs;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.dibs.ClaimQueue.Pending;
import java.lang.ref.WeakReference;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

class ClaimQueueTest {
    private final ClaimQueue queue = new ClaimQueue(100, 2);

    @Test
    void a_busy_campaign_gets_its_next_turn_after_those_that_wait() throws AttemptFailure {
        assertThat(List.of(add("slow"), add("busy"), add("busy"), add("third"), add("fourth")))
                .containsExactly(true, true, false, false, false);

        List<String> turns = new ArrayList<>();
        for (String campaign = "busy"; campaign != null; campaign = queue.passTurn(campaign)) {
            turns.add(campaign);
            queue.fill(campaign, new ArrayList<>(), 1);
        }

        assertThat(turns).containsExactly("busy", "third", "fourth", "busy");
    }

    @Test
    void only_a_claim_that_no_batch_has_taken_can_be_removed() throws AttemptFailure {
        Pending sent = claim("c");
        Pending unsent = claim("c");
        queue.add(sent);
        queue.add(unsent);
        queue.fill("c", new ArrayList<>(), 1);

        assertThat(queue.remove(sent)).isFalse();
        assertThat(queue.remove(unsent)).isTrue();
        assertThat(queue.size()).isZero();
        assertThat(queue.passTurn("c")).isNull();
    }

    @Test
    void an_idle_campaign_keeps_no_memory() throws AttemptFailure {
        WeakReference<String> campaign = sendOneClaim(UUID.randomUUID().toString());

        await().atMost(Duration.ofMinutes(1)).until(() -> {
            System.gc();
            return campaign.refersTo(null);
        });
    }

    private WeakReference<String> sendOneClaim(String campaign) throws AttemptFailure {
        add(campaign);
        queue.fill(campaign, new ArrayList<>(), 1);
        assertThat(queue.passTurn(campaign)).isNull();
        return new WeakReference<>(campaign);
    }

    private boolean add(String campaign) throws AttemptFailure {
        return queue.add(claim(campaign));
    }

    private static Pending claim(String campaign) {
        return new Pending(campaign, new byte[0], new CompletableFuture<>());
    }
}
