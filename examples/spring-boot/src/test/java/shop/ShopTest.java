package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static shop.Stack.eventually;

import java.sql.Connection;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.ZoneId;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.concurrent.Future;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import shop.Stack.Member;
import tools.jackson.databind.JsonNode;

/** Uses the shop through nginx, as its members do. */
@Timeout(600)
class ShopTest {
    private static final String DIRECT_CLAIM = "/dibs/v1/campaigns/summer/claims";
    private static final String SHOP_CLAIM = "/events/summer/claims";
    private static Stack stack;

    @BeforeAll
    static void start() throws Exception {
        stack = new Stack(Stack.Checkout.OWN_TABLE);
        stack.start();
    }

    @AfterAll
    static void stop() {
        stack.close();
    }

    @Test
    void the_shops_jwt_wins_a_row_with_times_of_seoul() throws Exception {
        Member member = stack.addMember(0);
        Http.Answer win = member.jwt().post(DIRECT_CLAIM, "");
        assertThat(win.status()).isEqualTo(201);

        JsonNode row = Winner.awaitCoupon(member);
        LocalDateTime claimedAt = LocalDateTime.ofInstant(Instant.parse(win.json().at("/claim/timestamp").asString()), ZoneId.of("Asia/Seoul"))
                .truncatedTo(ChronoUnit.SECONDS);
        assertThat(row.get("couponPolicyId").asInt()).isEqualTo(17);
        assertThat(row.get("status").asString()).isEqualTo("ISSUED");
        assertThat(LocalDateTime.parse(row.get("issuedAt").asString())).isEqualTo(claimedAt);
        assertThat(LocalDateTime.parse(row.get("expiresAt").asString())).isEqualTo(claimedAt.plusDays(30));
    }

    @Test
    void session_and_jwt_of_one_member_get_the_same_coupon() throws Exception {
        Member member = stack.addMember(0);
        Http.Answer first = member.session().post(SHOP_CLAIM, "");
        Http.Answer second = member.jwt().post(DIRECT_CLAIM, "");
        assertThat(List.of(first.status(), second.status())).containsExactly(201, 200);
        assertThat(second.json().get("code")).isEqualTo(first.json().get("code"));
    }

    @Test
    void visitors_see_the_event_page_but_cannot_claim_or_list_campaigns() throws Exception {
        Http visitor = Http.anonymous(stack.url);
        assertThat(visitor.get("/dibs/e/summer").text()).contains("<dibs-button");
        assertThat(visitor.post(DIRECT_CLAIM, "{\"user\":4711}").status()).isEqualTo(401);
        assertThat(visitor.post(SHOP_CLAIM, "").status()).isEqualTo(401);
        assertThat(visitor.get("/dibs/v1/campaigns").status()).isEqualTo(404);
    }

    @Test
    void two_simultaneous_orders_get_one_discount() throws Exception {
        Winner winner = Winner.add(stack, 100_000);
        Future<Http.Answer> first;
        Future<Http.Answer> second;
        try (Connection lock = winner.blockPayment()) {
            first = winner.orderInBackground();
            awaitStatement("UPDATE member SET point");
            second = winner.orderInBackground();
            awaitStatement("UPDATE member_coupon SET status = 'USED'");
        }
        assertThat(List.of(first.get().status(), second.get().status())).containsExactly(201, 409);
        assertThat(winner.orders()).containsExactly(first.get().json().get("orderNo").asString());
        assertThat(winner.points()).isEqualTo(85_000);
        assertThat(winner.status()).isEqualTo("USED");
        assertThat(stack.audit()).containsPattern("differences +0\\b");
    }

    @Test
    void a_failed_payment_rolls_back_the_use_of_the_coupon() throws Exception {
        Winner winner = Winner.add(stack, 0);
        assertThat(winner.order().status()).isEqualTo(402);
        assertThat(winner.status()).isEqualTo("ISSUED");
    }

    @Test
    void a_cancelled_order_returns_its_coupon_and_points_once() throws Exception {
        Winner winner = Winner.add(stack, 15_000);
        Http.Answer first = winner.order();
        assertThat(Winner.add(stack, 0).cancel(first).status()).isEqualTo(404);
        assertThat(winner.cancel(first).status()).isEqualTo(204);
        assertThat(winner.order().status()).isEqualTo(201);

        assertThat(winner.cancel(first).status()).isEqualTo(404);
        assertThat(winner.status()).isEqualTo("USED");
        assertThat(winner.points()).isZero();
    }

    @Test
    void the_checkout_refuses_expired_and_cancelled_rows() throws Exception {
        Winner cancelled = Winner.add(stack, 100_000);
        stack.admin.post("/v1/coupons/" + cancelled.code() + "/cancel", "");
        cancelled.awaitStatus("CANCELLED");
        assertThat(cancelled.order().status()).isEqualTo(409);

        Member member = stack.addMember(100_000);
        long expired = stack.database.sql("""
                INSERT INTO member_coupon (member_id, coupon_policy_id, status, issued_at, expires_at)
                VALUES (?, 1, 'ISSUED', '2020-01-01', '2020-02-01') RETURNING id""").param(member.id()).query(Long.class).single();
        assertThat(new Winner(stack, member, null, expired).order().status()).isEqualTo(409);
    }

    @Test
    void the_checkout_works_while_dibs_is_down() throws Exception {
        Winner winner = Winner.add(stack, 100_000);
        stack.dibs.kill();
        try {
            assertThat(winner.order().status()).isEqualTo(201);
        } finally {
            stack.dibs.start();
        }
    }

    @Test
    void an_event_that_arrives_twice_gives_one_notification() throws Exception {
        Winner winner = Winner.add(stack, 0);
        eventually(() -> assertThat(winner.notifications()).containsExactly("issued"));

        // A new group reads the topic from its start. The member's events arrive in order, so "cancelled" follows the duplicate.
        stack.startShop("--spring.kafka.consumer.group-id=again");
        stack.admin.post("/v1/coupons/" + winner.code() + "/cancel", "");
        eventually(() -> assertThat(winner.notifications()).contains("cancelled"));
        assertThat(winner.notifications()).containsExactly("issued", "cancelled");
    }

    @Test
    void a_user_who_cannot_be_a_member_does_not_win() throws Exception {
        assertThat(stack.admin.post("/v1/campaigns/summer/claims", "{\"user\":\"kim\"}").status()).isEqualTo(422);
    }

    /** JUnit runs these after the tests above. */
    @Nested
    class WithJpa {
        @BeforeAll
        static void start() throws Exception {
            // The stack's copy of application.properties overrides the properties of the profile.
            stack.startShop("--spring.profiles.active=jpa", "--spring.autoconfigure.exclude=");
        }

        @Test
        void a_cancellation_between_load_and_save_gives_one_discount_for_one_unit() throws Exception {
            stack.database.sql("INSERT INTO coupon_policy VALUES (18, 'single', 5000)").update();
            assertThat(stack.admin.post("/v1/campaigns", """
                    {"id":"single","stock":1,"valid_days":30,"customers_claim":true,"data":{"policy_id":18}}""").status()).isEqualTo(201);
            Winner first = Winner.add(stack, "single", 100_000);
            Future<Http.Answer> order;
            try (Connection lock = first.blockPayment()) {
                order = first.orderInBackground();
                awaitStatement("UPDATE member SET point");
                assertThat(stack.admin.post("/v1/coupons/" + first.code() + "/cancel", "").status()).isEqualTo(200);
                assertThat(Winner.add(stack, "single", 100_000).order().status()).isEqualTo(201);
            }
            assertThat(order.get().status()).isEqualTo(409);
            assertThat(first.status()).isEqualTo("CANCELLED");
            assertThat(first.orders()).isEmpty();
            assertThat(first.points()).isEqualTo(100_000);
            assertThat(stack.audit()).containsPattern("differences +0\\b");
        }

        @Test
        void a_saved_coupon_can_be_neither_cancelled_nor_used_until_its_order_is_cancelled() throws Exception {
            Winner winner = Winner.add(stack, 100_000);
            Http.Answer order = winner.order();
            assertThat(stack.admin.post("/v1/coupons/" + winner.code() + "/cancel", "").status()).isEqualTo(409);
            assertThat(winner.order().status()).isEqualTo(409);
            assertThat(winner.cancel(order).status()).isEqualTo(204);
            assertThat(winner.order().status()).isEqualTo(201);
        }
    }

    /** Waits until MariaDB runs a statement that starts with this text. */
    private static void awaitStatement(String start) {
        eventually(() -> assertThat(stack.database.sql("SELECT info FROM information_schema.processlist WHERE info IS NOT NULL")
                .query(String.class).list()).anyMatch(statement -> statement.startsWith(start)));
    }
}
