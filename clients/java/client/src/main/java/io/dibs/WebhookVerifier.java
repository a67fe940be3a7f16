package io.dibs;

import com.google.gson.JsonObject;
import com.standardwebhooks.Webhook;
import com.standardwebhooks.exceptions.EmptyWebhookSecretException;
import com.standardwebhooks.exceptions.WebhookVerificationException;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/** Verifies that webhook requests come from Dibs. */
public final class WebhookVerifier {
    /** A coupon event. It can arrive twice with the same {@code id}. Whole numbers in {@code data} are {@code Long}. */
    public record Event(String id, String type, Instant timestamp, Map<String, Object> data) {
        /** Returns the coupon or reservation in {@code data}. The result is empty for the event of a campaign. */
        public Optional<CouponEvent> coupon() {
            return CouponEvent.parse(new String(Json.write(data), StandardCharsets.UTF_8));
        }
    }

    private final Webhook signatures;

    /** Takes the server's webhook secret, which starts with {@code whsec_}. */
    public WebhookVerifier(String secret) {
        try {
            signatures = new Webhook(secret.strip());
        } catch (EmptyWebhookSecretException empty) {
            throw new IllegalArgumentException("The webhook secret is empty", empty);
        }
    }

    /**
     * Returns the event of a request, as in {@code verify(body, request::getHeader)}.
     *
     * @throws RejectedException if the signature is missing, wrong, or more than five minutes old
     */
    public Event verify(byte[] body, Function<String, @Nullable String> header) {
        String payload = new String(body, StandardCharsets.UTF_8);
        Map<String, List<String>> headers = new HashMap<>();
        for (String name : List.of("webhook-id", "webhook-timestamp", "webhook-signature")) {
            Optional.ofNullable(header.apply(name)).ifPresent(value -> headers.put(name, List.of(value)));
        }
        try {
            signatures.verify(payload, headers);
        } catch (WebhookVerificationException invalid) {
            throw new RejectedException(401, "invalid_signature", invalid.getMessage());
        }
        JsonObject event = Json.parseObject(payload).orElseThrow();
        event.addProperty("id", header.apply("webhook-id"));
        return Json.read(event, Event.class);
    }
}
