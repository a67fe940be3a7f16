package shop;

import static org.assertj.core.api.Assertions.assertThat;

import io.dibs.Campaign;
import io.dibs.Dibs;
import io.dibs.test.AutoConfigureDibs;
import io.dibs.test.DibsTestServer;
import java.util.List;
import java.util.Map;
import java.util.stream.Gatherers;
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
        List<Long> winners = LongStream.range(0, 1_000).boxed()
                .gather(Gatherers.mapConcurrent(1_000, id -> Map.entry(id, controller.claim(new LoginMember(id)))))
                .filter(result -> result.getValue().equals("WON")).map(Map.Entry::getKey).toList();

        server.settle();
        assertThat(coupons.findAll()).hasSize(100).map(coupon -> coupon.memberId).hasSameElementsAs(winners);
    }
}
