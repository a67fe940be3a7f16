package shop;

import static org.assertj.core.api.Assertions.assertThat;

import io.dibs.Campaign;
import io.dibs.Dibs;
import io.dibs.test.AutoConfigureDibs;
import io.dibs.test.DibsTestServer;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.stream.LongStream;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;

@SpringBootTest
@AutoConfigureDibs(couponTable = "file:table.toml")
class CouponTest {
    @Autowired Dibs dibs;
    @Autowired DibsTestServer server;
    @Autowired MemberCoupons coupons;
    @Autowired CouponController controller;

    @BeforeEach
    void reset() {
        server.reset();
        coupons.deleteAllInBatch();
    }

    @Test
    void a_thousand_members_get_a_hundred_coupons() {
        dibs.apply(Campaign.of("welcome", 100).data("policy_id", 17));
        ExecutorService threads = Executors.newFixedThreadPool(1_000);
        var results = LongStream.range(0, 1_000)
                .mapToObj(id -> CompletableFuture.supplyAsync(() -> controller.claim(new LoginMember(id)), threads)).toList();
        var winners = LongStream.range(0, 1_000).filter(id -> results.get((int) id).join().equals("WON")).boxed().toList();
        threads.shutdown();

        server.settle();
        assertThat(coupons.findAll()).hasSize(100).map(coupon -> coupon.memberId).hasSameElementsAs(winners);
    }
}
