package io.dibs;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Reads the cancellations of a real server from its webhook. */
@Timeout(300)
class RefundDueTest {
    private static final String SECRET = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

    private final Map<String, CouponEvent> cancellations = new ConcurrentHashMap<>();

    @Test
    void a_recall_owes_a_refund_and_the_shops_own_refund_does_not(@TempDir Path data) throws IOException, InterruptedException {
        String file = Files.writeString(data.resolve("secret"), SECRET).toString();
        String longestId = "p".repeat(255);
        try (Proxy shop = new Proxy(this::receive);
                Node node = Node.start(data.resolve("data"), "--events", shop.url(), "--webhook-secret-file", file);
                Dibs dibs = Node.client(node.url()).build()) {
            dibs.apply(Campaign.of("concert", 5).reserveFor(Duration.ofHours(1)));
            dibs.refund(pay(dibs, "kim", "pay-1"));
            pay(dibs, "lee", longestId);
            recall(node);

            await().forever().until(() -> cancellations.size() == 2);
            assertThat(cancellations.get("kim").refundDue()).isFalse();
            assertThat(cancellations.get("lee").refundDue()).isTrue();
            assertThat(cancellations.get("lee").order()).isEqualTo(longestId);
        }
    }

    private Proxy.Reply receive(Proxy.Call call) {
        new WebhookVerifier(SECRET).verify(call.body().getBytes(StandardCharsets.UTF_8), call.exchange().getRequestHeaders()::getFirst)
                .coupon().filter(event -> event.status() == CouponEvent.Status.CANCELLED)
                .ifPresent(event -> cancellations.put(event.user(), event));
        return new Proxy.Reply(200, "");
    }

    private static Payment pay(Dibs dibs, String user, String paymentId) {
        Payment payment = Payment.of(((ClaimResult.Reserved) dibs.claim("concert", user)).win(), paymentId);
        assertThat(dibs.confirm(payment)).isInstanceOf(ConfirmResult.Confirmed.class);
        return payment;
    }

    private static void recall(Node node) throws IOException, InterruptedException {
        HttpRequest request = HttpRequest.newBuilder(URI.create(node.url() + "/v1/campaigns/concert/recall"))
                .header("Authorization", "Bearer " + Node.KEY)
                .POST(HttpRequest.BodyPublishers.ofString("{\"recall_reason\":\"The concert is off\"}")).build();
        try (HttpClient http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build()) {
            HttpResponse<String> response = http.send(request, HttpResponse.BodyHandlers.ofString());
            assertThat(response.statusCode()).as(response.body()).isEqualTo(200);
        }
    }
}
