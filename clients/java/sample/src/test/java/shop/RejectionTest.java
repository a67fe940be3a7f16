package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.dibs.Campaign;
import io.dibs.ClaimResult;
import io.dibs.Dibs;
import io.dibs.RejectedException;
import io.dibs.test.AutoConfigureDibs;
import io.dibs.test.DibsTestServer;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;

@SpringBootTest
@AutoConfigureDibs(couponTable = "file:table.toml")
class RejectionTest {
    @Test
    void allowing_existing_rows_accepts_that_hazard(@Autowired Dibs dibs, @Autowired DibsTestServer server) {
        Campaign campaign = Campaign.of("moved", 5).data("policy_id", 18);
        dibs.apply(campaign);
        dibs.claim("moved", 1);
        server.settle();

        server.reset();
        assertThatThrownBy(() -> dibs.apply(campaign)).hasFieldOrPropertyWithValue("hazards", List.of("rows_exist"));
        dibs.apply(campaign.allowExistingRows());
    }

    @Test
    void an_id_that_the_table_cannot_hold_fails_only_its_own_claim(@Autowired Dibs dibs, @Autowired DibsTestServer server) {
        server.reset();
        dibs.apply(Campaign.of("members", 100).data("policy_id", 19));
        Runnable claimByEmail = () -> assertThatExceptionOfType(RejectedException.class)
                .isThrownBy(() -> dibs.claim("members", "kim@example.com"))
                .satisfies(rejected -> assertThat(rejected.getProblem()).isEqualTo("invalid_request"))
                .satisfies(rejected -> assertThat(rejected.getFields()).containsEntry("field", "user"));
        claimByEmail.run();

        // Concurrent claims share batches.
        ExecutorService threads = Executors.newCachedThreadPool();
        List<CompletableFuture<Void>> claims = new ArrayList<>();
        for (long id = 1; id <= 100; id++) {
            long member = id;
            Runnable claimById = () -> assertThat(dibs.claim("members", member)).isInstanceOf(ClaimResult.Won.class);
            claims.add(CompletableFuture.runAsync(claimByEmail, threads));
            claims.add(CompletableFuture.runAsync(claimById, threads));
        }
        threads.shutdown();
        claims.forEach(CompletableFuture::join);
        server.settle();
    }
}
