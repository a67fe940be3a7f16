package io.dibs;

import java.util.Map;
import java.util.Objects;

/**
 * One charge for a reservation. Store the campaign, the user and the rank with your order, so that your webhook can name it.
 *
 * @param order identifies the charge in at most 255 bytes. If your provider can charge one order number twice, use its payment id
 */
public record Payment(String campaign, String user, long rank, String order) {
    public Payment {
        Objects.requireNonNull(campaign, "campaign");
        Objects.requireNonNull(user, "user");
        Objects.requireNonNull(order, "order");
    }

    public static Payment of(Win reservation, String order) {
        return new Payment(reservation.campaign(), reservation.user(), reservation.rank(), order);
    }

    Map<String, Object> fields() {
        return Map.of("rank", rank, "order", order);
    }
}
