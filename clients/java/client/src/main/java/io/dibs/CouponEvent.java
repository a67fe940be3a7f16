package io.dibs;

import com.google.gson.JsonObject;
import java.time.Instant;
import java.util.Map;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/**
 * A coupon or a reservation after a change, as a coupon event has it. An event can arrive twice.
 *
 * @param rank identifies the win in its campaign
 * @param refundDue whether you must now refund the payment in {@code order}. Only a {@code cancelled} event says so
 * @param order the order that has paid for the win, or that of a redemption. For an erased winner, it is a placeholder
 * @param cancelledBy the cause of a cancellation. It does not tell whether to refund
 * @param replacesRank the coupon that a granted one replaces
 */
public record CouponEvent(
        String campaign, long rank, String user, Status status, @Nullable String code, Instant claimedAt,
        boolean refundDue, @Nullable String order, @Nullable String cancelledBy,
        @Nullable Instant confirmBy, @Nullable Instant validUntil, @Nullable Instant redeemedAt, @Nullable String redeemedBy,
        @Nullable String grantReason, @Nullable Long replacesRank,
        @Nullable Integer round, @Nullable Map<String, String> choice, @Nullable Integer quantity, @Nullable Map<String, Object> data) {
    /**
     * Reads the value of a Kafka record, or the {@code data} of a webhook. The result is empty for the event of a campaign.
     *
     * @throws IllegalArgumentException if the string is no JSON object
     */
    public static Optional<CouponEvent> parse(String json) {
        JsonObject event = Json.parseObject(json).orElseThrow(() -> new IllegalArgumentException("An event of Dibs is a JSON object"));
        if (event.has("timestamp") && event.has("type")) {
            // An empty result would drop every refund without a trace.
            throw new IllegalArgumentException("This is the whole body of a webhook. Pass it to WebhookVerifier.verify, and call coupon()");
        }
        return event.has("rank") ? Optional.of(Json.read(event, CouponEvent.class)) : Optional.empty();
    }

    /** The status of the win after the event. */
    public enum Status {
        RESERVED, ISSUED, REDEEMED, CANCELLED, EXPIRED, UNRECOGNIZED
    }
}
