package io.dibs;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.time.Instant;
import java.util.Map;
import org.junit.jupiter.api.Test;

class CouponEventTest {
    private static final String CANCELLED = """
            {"campaign":"concert","rank":7,"user":"kim","code":"A-1","status":"cancelled","partition":0,"offset":12,
             "claimed_at":1782907200731,"order":"pay-1","cancelled_by":"saga","round":2,"choice":{"seat":"R"},"quantity":2,
             "data":{"policy_id":17}%s}""";

    @Test
    void a_cancellation_has_its_payment_and_says_that_a_refund_is_due() {
        assertThat(CouponEvent.parse(CANCELLED.formatted(",\"refund_due\":true"))).contains(new CouponEvent(
                "concert", 7, "kim", CouponEvent.Status.CANCELLED, "A-1", Instant.parse("2026-07-01T12:00:00.731Z"), true, "pay-1", "saga",
                null, null, null, null, null, null, 2, Map.of("seat", "R"), 2, Map.of("policy_id", 17L)));
    }

    @Test
    void no_refund_is_due_if_the_event_denies_it_or_is_of_an_earlier_release() {
        assertThat(CouponEvent.parse(CANCELLED.formatted(",\"refund_due\":false")).orElseThrow().refundDue()).isFalse();
        assertThat(CouponEvent.parse(CANCELLED.formatted("")).orElseThrow().refundDue()).isFalse();
    }

    @Test
    void a_field_and_a_status_of_a_newer_server_break_nothing() {
        String newer = CANCELLED.formatted(",\"colour\":[1]").replace("\"cancelled\"", "\"gifted\"");
        assertThat(CouponEvent.parse(newer).orElseThrow().status()).isEqualTo(CouponEvent.Status.UNRECOGNIZED);
    }

    @Test
    void the_event_of_a_campaign_is_no_coupon_event() {
        assertThat(CouponEvent.parse("{\"campaign\":\"concert\",\"title\":\"Concert\",\"stock\":5}")).isEmpty();
    }

    @Test
    void anything_but_the_data_of_an_event_is_rejected() {
        String webhook = "{\"type\":\"cancelled\",\"timestamp\":\"2026-07-01T12:00:00Z\",\"data\":" + CANCELLED.formatted("") + "}";
        assertThatThrownBy(() -> CouponEvent.parse(webhook)).hasMessageContaining("WebhookVerifier");
        assertThatThrownBy(() -> CouponEvent.parse("[]")).isInstanceOf(IllegalArgumentException.class);
    }
}
