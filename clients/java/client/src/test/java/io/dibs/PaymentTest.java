package io.dibs;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.dibs.ConfirmResult.Reason;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Path;
import java.time.Duration;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Gets each result of a payment from a real server, which loses every second response. */
@Timeout(300)
class PaymentTest {
    private static Node node;
    private static Proxy proxy;
    private static Dibs dibs;

    @BeforeAll
    static void start(@TempDir Path data) throws IOException {
        node = Node.start(data, "--test-clock");
        proxy = Proxy.lossy(node);
        dibs = Node.client(proxy.url()).build();
    }

    @AfterAll
    static void stop() {
        dibs.close();
        proxy.close();
        node.close();
    }

    @Test
    void only_the_payment_that_has_bought_a_coupon_cancels_it() {
        Win win = pay("own");
        Payment second = Payment.of(win, "B");
        assertThat(dibs.confirm(second)).isEqualTo(new ConfirmResult.RefundDue(Reason.ALREADY_CONFIRMED));
        assertThat(dibs.refund(second)).isEqualTo(new RefundResult.OtherPayment());
        assertThat(dibs.refund(Coupon.of(win.code()), "B")).isEqualTo(new RefundResult.OtherPayment());
        assertThat(dibs.confirm(second)).isEqualTo(new ConfirmResult.AlreadyRefunded());
        dibs.release(win);
        assertThatThrownBy(() -> dibs.cancel(win)).hasMessageContaining("name the order in refund");
        assertThat(dibs.confirm(Payment.of(win, "A"))).isEqualTo(new ConfirmResult.Confirmed(win));

        assertThat(dibs.refund(Coupon.of(win.code()), "A")).isInstanceOf(RefundResult.Cancelled.class);
        assertThat(dibs.confirm(Payment.of(win, "A"))).isEqualTo(new ConfirmResult.AlreadyRefunded());
    }

    @Test
    void a_used_coupon_stays() {
        Win win = pay("used");
        dibs.redeem(Coupon.of(win.code()), "gate", null);
        dibs.release(win);
        assertThat(dibs.refund(Payment.of(win, "A"))).isEqualTo(new RefundResult.Used());
    }

    @Test
    void a_payment_for_a_released_recalled_or_expired_reservation_is_due_for_a_refund() throws Exception {
        Win released = reserve("released");
        dibs.release(released);
        Win recalled = reserve("recalled");
        post("campaigns/recalled/recall", "{\"recall_reason\":\"A wrong price\"}");
        Win expired = reserve("expired");
        post("clock/advance", "{\"seconds\":7200}");
        dibs.release(expired);

        assertThat(dibs.confirm(Payment.of(released, "A"))).isEqualTo(new ConfirmResult.RefundDue(Reason.NO_SUCH_WIN));
        assertThat(dibs.confirm(Payment.of(recalled, "A"))).isEqualTo(new ConfirmResult.RefundDue(Reason.RECALLED));
        assertThat(dibs.confirm(Payment.of(expired, "A"))).isEqualTo(new ConfirmResult.RefundDue(Reason.EXPIRED));
        for (Win win : new Win[] {released, recalled, expired}) {
            dibs.refund(Payment.of(win, "A"));
            assertThat(dibs.confirm(Payment.of(win, "A"))).isEqualTo(new ConfirmResult.AlreadyRefunded());
        }
    }

    @Test
    void a_refund_cancels_the_replacement_of_its_coupon() throws Exception {
        Win leaked = pay("leaked");
        replace(leaked, "kim");
        assertThat(dibs.confirm(Payment.of(leaked, "A"))).isEqualTo(new ConfirmResult.Replaced());
        dibs.release(leaked);
        assertThat(dibs.refund(Payment.of(leaked, "B"))).isEqualTo(new RefundResult.OtherPayment());
        RefundResult result = dibs.withIdempotencyKey("refund-A").refund(Payment.of(leaked, "A"));
        assertThat(result).extracting("win.user", "win.rank", "win.state").containsExactly("kim", 2L, Win.State.CANCELLED);

        Win transferred = pay("transferred");
        replace(transferred, "lee");
        assertThat(dibs.refund(Coupon.of(transferred.code()), "A")).extracting("win.user", "win.rank").containsExactly("lee", 2L);
    }

    @Test
    void a_problem_that_does_not_settle_the_payment_is_an_exception() {
        dibs.apply(Campaign.of("paced", 1).reserveFor(Duration.ofHours(1)).set("pace_per_minute", 0));
        Win queued = ((ClaimResult.Queued) dibs.claim("paced", "kim")).win();
        assertThatThrownBy(() -> dibs.confirm(Payment.of(queued, "A"))).hasFieldOrPropertyWithValue("problem", "queued");

        Payment typo = new Payment("typo", "kim", 1, "A");
        assertThatThrownBy(() -> dibs.confirm(typo)).isInstanceOf(DibsException.class);
        assertThatThrownBy(() -> dibs.refund(typo)).isInstanceOf(DibsException.class);
        assertThatThrownBy(() -> dibs.release("typo", "kim", 1)).isInstanceOf(DibsException.class);
    }

    private static Win reserve(String campaign) {
        dibs.apply(Campaign.of(campaign, 2).reserveFor(Duration.ofHours(1)));
        return ((ClaimResult.Reserved) dibs.claim(campaign, "kim")).win();
    }

    private static Win pay(String campaign) {
        return ((ConfirmResult.Confirmed) dibs.confirm(Payment.of(reserve(campaign), "A"))).win();
    }

    private static void replace(Win win, String owner) throws Exception {
        post("campaigns/" + win.campaign() + "/grants",
                "{\"user\":\"%s\",\"grant_reason\":\"complaint\",\"replaces_rank\":%d}".formatted(owner, win.rank()));
    }

    private static void post(String path, String json) throws Exception {
        HttpRequest request = HttpRequest.newBuilder(URI.create(node.url() + "/v1/" + path))
                .header("Authorization", "Bearer " + Node.KEY).header("Idempotency-Key", path)
                .POST(HttpRequest.BodyPublishers.ofString(json)).build();
        try (HttpClient http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build()) {
            HttpResponse<String> response = http.send(request, HttpResponse.BodyHandlers.ofString());
            assertThat(response.statusCode()).as(response.body()).isEqualTo(200);
        }
    }
}
