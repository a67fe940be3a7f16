package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.mockito.ArgumentMatchers.any;
import static org.mockito.Mockito.doThrow;
import static org.mockito.Mockito.mock;

import io.dibs.Campaign;
import io.dibs.Change;
import io.dibs.ClaimResult;
import io.dibs.Dibs;
import io.dibs.DibsException;
import io.dibs.OutcomeUnknownException;
import io.dibs.UnavailableException;
import io.dibs.test.AutoConfigureDibs;
import io.dibs.test.DibsTestServer;
import java.io.IOException;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.jdbc.core.simple.JdbcClient;

/** Its property gives it a second context, for which Hibernate creates the table again. */
@SpringBootTest(properties = "spring.main.banner-mode=off")
@AutoConfigureDibs(couponTable = "file:table.toml")
class TableTest {
    @Test
    void a_published_policy_counts_its_coupons(@Autowired PolicyAdmin admin, @Autowired DibsTestServer server) {
        server.reset();
        CouponPolicy policy = new CouponPolicy();
        policy.totalQuantity = 5;
        admin.publish(policy);
        admin.dibs().claim("coupon-" + policy.id, 1);
        server.settle();
        admin.refreshIssuedQuantity(policy.id);
        assertThat(admin.policies().findById(policy.id).orElseThrow().issuedQuantity).isOne();
    }

    @Test
    void a_rejected_policy_leaves_no_row(@Autowired PolicyAdmin admin) {
        CouponPolicy empty = new CouponPolicy();
        assertThatThrownBy(() -> admin.publish(empty)).hasMessageContaining("stock");
        assertThat(admin.policies().findById(empty.id)).isEmpty();
    }

    @Test
    void an_outage_leaves_no_policy(@Autowired CouponPolicies policies, @Autowired MemberCoupons coupons) {
        IOException down = new IOException("down");
        for (DibsException failure : List.of(new UnavailableException(down), new OutcomeUnknownException("key", down))) {
            Dibs dibs = mock(Dibs.class);
            doThrow(failure).when(dibs).apply(any());
            CouponPolicy policy = new CouponPolicy();
            policy.totalQuantity = 5;

            assertThatThrownBy(() -> new PolicyAdmin(dibs, policies, coupons).publish(policy)).isSameAs(failure);
            assertThat(policies.findById(policy.id)).isEmpty();
        }
    }

    @Test
    void a_policy_is_edited_disabled_and_deleted(@Autowired PolicyAdmin admin, @Autowired Dibs dibs, @Autowired DibsTestServer server) {
        server.reset();
        CouponPolicy policy = new CouponPolicy();
        policy.totalQuantity = 1;
        admin.publish(policy);
        String campaign = "coupon-" + policy.id;
        dibs.claim(campaign, 1);
        server.settle();
        admin.changeTotal(policy, 3);
        assertThatThrownBy(() -> dibs.change(Change.of(campaign).perUserLimit(2))).hasMessageContaining("same key");
        admin.setEnabled(policy.id, false);
        assertThat(dibs.claim(campaign, 2)).hasFieldOrPropertyWithValue("reason", ClaimResult.Reason.PAUSED);
        admin.setEnabled(policy.id, true);
        assertThat(dibs.claim(campaign, 2)).isInstanceOf(ClaimResult.Won.class);
        admin.delete(policy);
        admin.delete(policy);
        assertThat(dibs.claim(campaign, 3)).hasFieldOrPropertyWithValue("reason", ClaimResult.Reason.CLOSED);
    }

    @Test
    void a_coupon_that_would_get_no_row_is_an_error(@Autowired Dibs dibs, @Autowired DibsTestServer server) {
        Campaign campaign = Campaign.of("welcome", 5).data("policy_id", 17);
        assertThatThrownBy(() -> dibs.apply(campaign.perUserLimit(2))).hasMessageContaining("same key");
        dibs.apply(campaign);
        dibs.claim("welcome", 1);
        server.settle();
        dibs.apply(campaign);

        server.reset();
        server.settle();
        assertThatThrownBy(() -> dibs.apply(campaign)).hasMessageContaining("rows_exist");
    }

    @Test
    void settling_fails_if_the_database_rejects_a_row(@Autowired Dibs dibs, @Autowired DibsTestServer server, @Autowired JdbcClient sql) {
        server.reset();
        sql.sql("ALTER TABLE member_coupon ADD CONSTRAINT unlucky CHECK (member_id <> 13)").update();
        dibs.apply(Campaign.of("checked", 5).data("policy_id", 13));
        dibs.claim("checked", 13);
        assertThatThrownBy(server::settle).hasMessageContaining("unlucky");
    }
}
