package shop;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.dibs.Win;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.security.GeneralSecurityException;
import java.time.Instant;
import java.util.Base64;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Import;
import org.springframework.test.context.ActiveProfiles;

/** Posts signed coupon events to the listener. Each test begins with one paid ticket, which has rank 1. */
@SpringBootTest(webEnvironment = SpringBootTest.WebEnvironment.RANDOM_PORT, properties = {
    "server.address=127.0.0.1", "spring.jpa.open-in-view=false"})
@ActiveProfiles("payments")
@Import(FakeProvider.class)
class TicketEventsTest {
    private static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

    @Value("${local.server.port}") int port;
    @Value("${shop.dibs-webhook-secret}") String secret;
    @Autowired TicketOrders orders;
    @Autowired FakeProvider provider;

    @BeforeEach
    void buyTicket() {
        provider.refunds.clear();
        provider.refundsByKey.clear();
        orders.save(new TicketOrder("order-1", Win.of("opera", "kim", 1, "OLD")));
        orders.deliver("order-1", "pay-1", "OLD");
    }

    @Test
    void only_refund_due_decides_whether_a_payment_is_refunded() throws GeneralSecurityException {
        assertThat(post("cancelled", 1, "'order':'pay-1','cancelled_by':'staff','refund_due':false")).isEqualTo(200);
        assertThat(post("cancelled", 1, "'order':'pay-1','cancelled_by':'staff'")).isEqualTo(200);
        assertThat(provider.refunds).isEmpty();

        assertThat(post("cancelled", 1, "'order':'pay-1','cancelled_by':'saga','refund_due':true")).isEqualTo(200);
        assertThat(provider.refunds).containsExactly("pay-1");
        assertThat(code()).isNull();
    }

    @Test
    void a_refund_that_fails_or_is_repeated_is_made_once() throws GeneralSecurityException {
        String due = "'order':'pay-1','refund_due':true";
        provider.failing.add("pay-1");
        assertThat(post("cancelled", 1, due)).isEqualTo(500);
        assertThat(post("cancelled", 1, due)).isEqualTo(200);
        assertThat(post("cancelled", 1, due)).isEqualTo(200);
        assertThat(provider.refundsByKey).containsOnlyKeys("pay-1");
    }

    @Test
    void the_payment_of_an_erased_winner_is_found_also_after_a_replacement() throws GeneralSecurityException {
        assertThat(post("issued", 2, "'code':'NEW','replaces_rank':1")).isEqualTo(200);
        assertThat(code()).isEqualTo("NEW");

        assertThat(post("cancelled", 2, "'order':'5f0c9a','refund_due':true")).isEqualTo(200);
        assertThat(provider.refunds).containsExactly("pay-1");
    }

    @Test
    void a_payment_whose_delivery_has_crashed_is_refunded() throws GeneralSecurityException {
        orders.save(new TicketOrder("order-3", Win.of("opera", "lee", 3, "LOST")));
        assertThat(post("cancelled", 3, "'order':'pay-3','refund_due':true")).isEqualTo(200);
        assertThat(provider.refunds).containsExactly("pay-3");
    }

    private String code() {
        return orders.findById("order-1").orElseThrow().code;
    }

    private int post(String type, long rank, String fields) throws GeneralSecurityException {
        String body = """
                {'type':'%s','timestamp':'2030-05-01T00:00:00Z','data':
                 {'campaign':'opera','rank':%d,'user':'kim','status':'%1$s','partition':0,'offset':1,'claimed_at':1,%3$s}}"""
                .formatted(type, rank, fields).replace('\'', '"');
        String time = Long.toString(Instant.now().getEpochSecond());

        Mac mac = Mac.getInstance("HmacSHA256");
        mac.init(new SecretKeySpec(Base64.getDecoder().decode(secret.substring("whsec_".length())), "HmacSHA256"));
        String signature = Base64.getEncoder().encodeToString(mac.doFinal(("event-1." + time + "." + body).getBytes(UTF_8)));

        HttpRequest request = HttpRequest.newBuilder(URI.create("http://127.0.0.1:" + port + "/dibs/events"))
                .headers("webhook-id", "event-1", "webhook-timestamp", time, "webhook-signature", "v1," + signature)
                .POST(HttpRequest.BodyPublishers.ofString(body)).build();
        return HTTP.sendAsync(request, HttpResponse.BodyHandlers.discarding()).join().statusCode();
    }
}
