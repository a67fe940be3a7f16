package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static shop.Stack.eventually;

import com.sun.net.httpserver.HttpServer;
import java.net.ServerSocket;
import java.sql.Connection;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.MethodOrderer.OrderAnnotation;
import org.junit.jupiter.api.Order;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestMethodOrder;
import org.junit.jupiter.api.Timeout;

/** Tests the checkout that redeems through Dibs. */
@Timeout(600)
@TestMethodOrder(OrderAnnotation.class)
class RedeemTest {
    /** For tests that start their own shop and leave it behind a closed proxy. */
    private static final int LAST = Integer.MAX_VALUE;
    private static Stack stack;

    @BeforeAll
    static void start() throws Exception {
        stack = new Stack(Stack.Checkout.THROUGH_DIBS);
        stack.start();
    }

    @AfterAll
    static void stop() {
        stack.close();
    }

    @Test
    void the_rollback_of_a_second_order_leaves_the_coupon_with_the_first() throws Exception {
        Winner winner = Winner.add(stack, 100_000);
        String orderNo = winner.order().json().get("orderNo").asString();
        assertThat(winner.order().status()).isEqualTo(409);
        assertThat(winner.inDibs().path("order").asString()).isEqualTo(orderNo);
        assertThat(winner.orders()).containsExactly(orderNo);
        winner.awaitStatus("USED");
    }

    @Test
    void a_failed_payment_frees_the_coupon_at_once() throws Exception {
        Winner winner = Winner.add(stack, 0);
        assertThat(winner.order().status()).isEqualTo(402);
        assertThat(winner.inDibs().get("state").asString()).isEqualTo("won");

        stack.database.sql("UPDATE member SET point = 15000 WHERE id = ?").param(winner.member().id()).update();
        assertThat(winner.order().status()).isEqualTo(201);
    }

    @Test
    void a_cancelled_coupon_cannot_be_used() throws Exception {
        Winner winner = Winner.add(stack, 100_000);
        stack.admin.post("/v1/coupons/" + winner.code() + "/cancel", "");
        assertThat(winner.order().status()).isEqualTo(409);
        winner.awaitStatus("CANCELLED");
    }

    @Test
    void other_coupons_work_while_dibs_is_down() throws Exception {
        Winner winner = Winner.add(stack, 100_000);
        long couponId = stack.database.sql("""
                INSERT INTO member_coupon (member_id, coupon_policy_id, status, issued_at, expires_at)
                VALUES (?, 1, 'ISSUED', NOW(), '9999-01-01') RETURNING id""").param(winner.member().id()).query(Long.class).single();
        stack.dibs.kill();
        try {
            assertThat(winner.order().status()).isEqualTo(503);
            assertThat(new Winner(stack, winner.member(), null, couponId).order().status()).isEqualTo(201);
        } finally {
            stack.dibs.start();
        }
    }

    @Test
    void the_sweep_frees_the_coupon_after_a_kill_between_redeem_and_commit() throws Exception {
        Winner winner = Winner.add(stack, 100_000);
        try (Connection lock = winner.blockPayment()) {
            winner.orderInBackground();
            winner.awaitStatus("USED");
            stack.shop.kill();
        }
        assertThat(winner.inDibs().get("state").asString()).isEqualTo("redeemed");

        stack.shop.start();
        winner.awaitStatus("ISSUED");
        assertThat(winner.orders()).isEmpty();
        assertThat(winner.order().status()).isEqualTo(201);
    }

    @Test
    void the_sweep_frees_the_coupon_of_a_cancelled_order() throws Exception {
        Winner winner = Winner.add(stack, 15_000);
        assertThat(winner.cancel(winner.order()).status()).isEqualTo(204);
        eventually(() -> assertThat(winner.inDibs().get("state").asString()).isEqualTo("won"));
        assertThat(winner.order().status()).isEqualTo(201);
    }

    @Test
    void the_sweep_waits_for_an_order_that_is_still_paying() throws Exception {
        Winner winner = Winner.add(stack, 100_000);
        Future<Http.Answer> order;
        try (Connection lock = winner.blockPayment()) {
            order = winner.orderInBackground();
            winner.awaitStatus("USED");
            eventually(() -> assertThat(stack.database.sql("SELECT info FROM information_schema.processlist").query(String.class).list())
                    .contains("SELECT 1 FROM orders WHERE order_no = '%s' AND cancelled_at IS NULL FOR UPDATE"
                            .formatted(winner.inDibs().path("order").asString())));
        }
        String orderNo = order.get().json().get("orderNo").asString();
        awaitSweep();
        assertThat(winner.inDibs().path("order").asString()).isEqualTo(orderNo);
    }

    @Test
    @Order(LAST)
    void a_redeem_without_an_answer_that_arrives_after_its_undo_is_refused() throws Exception {
        Winner winner = Winner.add(stack, 100_000);
        CompletableFuture<Callable<Http.Answer>> lateRedeem = new CompletableFuture<>();
        HttpServer network = Proxies.holdRedeem(stack.admin, lateRedeem);
        try {
            stack.startShop("--dibs.url=http://127.0.0.1:" + network.getAddress().getPort());
            assertThat(winner.order().status()).isEqualTo(503);
            assertThat(lateRedeem.get().call().status()).isEqualTo(409);
            assertThat(winner.inDibs().get("state").asString()).isEqualTo("won");
            assertThat(winner.orders()).isEmpty();
        } finally {
            network.stop(0);
        }
    }

    @Test
    @Order(LAST)
    void an_order_whose_commit_gets_no_answer_keeps_its_coupon() throws Exception {
        Winner winner = Winner.add(stack, 100_000);
        try (ServerSocket network = Proxies.loseAnswerToCommit(stack.mariadbPort)) {
            stack.startShop("--spring.datasource.url=jdbc:mariadb://127.0.0.1:%d/shop".formatted(network.getLocalPort()));
            assertThat(winner.order().status()).isEqualTo(500);
            awaitSweep();
            assertThat(winner.orders()).containsExactly(winner.inDibs().path("order").asString());
        }
    }

    /** Sweeps run one after the other. When a new coupon without an order is free, all earlier sweeps have ended. */
    private static void awaitSweep() throws Exception {
        Winner orphan = Winner.add(stack, 0);
        assertThat(stack.admin.post("/v1/coupons/" + orphan.code() + "/redeem", "{\"by\":\"shop\",\"order\":\"lost\"}").status()).isEqualTo(200);
        eventually(() -> assertThat(orphan.inDibs().get("state").asString()).isEqualTo("won"));
    }
}
