package io.dibs;

import com.google.gson.JsonNull;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/** The definition of a campaign, for {@link Dibs#apply}. Each method returns a new definition. */
public final class Campaign {
    private final Map<String, Object> settings;
    private final Map<String, Object> data;

    private Campaign(Map<String, Object> settings, Map<String, Object> data) {
        this.settings = settings;
        this.data = data;
    }

    /** Defines a campaign that opens at once, with one coupon for each user. */
    public static Campaign of(String id, long stock) {
        return new Campaign(Map.of("id", id, "stock", stock), Map.of());
    }

    /** Defines a campaign whose total is the sum of its rounds or choices. Set their {@code limits}. */
    public static Campaign of(String id) {
        return new Campaign(Map.of("id", id), Map.of());
    }

    public Campaign title(String title) {
        return set("title", title);
    }

    public Campaign opensAt(Instant time) {
        return set("opens_at", time);
    }

    /** {@code null} means no deadline. */
    public Campaign closesAt(@Nullable Instant time) {
        return set("closes_at", time == null ? JsonNull.INSTANCE : time);
    }

    /** Sets the calendar of daily rounds and of {@link #validDays}. */
    public Campaign zone(ZoneId zone) {
        return set("zone", zone);
    }

    public Campaign rounds(Rounds rounds) {
        return set("rounds", rounds.fields());
    }

    /** Sets all limits. A claim wins only if each of them has room. */
    public Campaign limits(Limit... limits) {
        return set("limits", Stream.of(limits).map(Limit::fields).toList());
    }

    /** Lets signed-in customers claim at Dibs itself, past the checks of your controller. */
    public Campaign customersClaim(boolean isAllowed) {
        return set("customers_claim", isAllowed);
    }

    /** Names the choice whose value is the only store that can redeem a coupon. */
    public Campaign storeChoice(String choice) {
        return set("store_choice", choice);
    }

    public Campaign validDays(int days) {
        return set("valid_days", days);
    }

    /** {@code null} means no deadline. */
    public Campaign validUntil(@Nullable Instant time) {
        return set("valid_until", time == null ? JsonNull.INSTANCE : time);
    }

    public Campaign perUserLimit(int coupons) {
        return set("per_user_limit", coupons);
    }

    public Campaign waitlist(int places) {
        return set("waitlist", places);
    }

    /** Makes each win a reservation, which only your backend can confirm. */
    public Campaign reserveFor(Duration time) {
        return set("hold_seconds", time.toSeconds()).set("service_confirms", true);
    }

    /** Adds a value for your coupon table, such as the id of the coupon policy. Fractions and times become strings. */
    public Campaign data(String name, Object value) {
        return new Campaign(settings, Maps.with(data, name, Json.toDataValue(value)));
    }

    /** Sets any field of the HTTP API to a string, number, boolean, instant, list or map. */
    public Campaign set(String field, Object value) {
        return new Campaign(Maps.with(settings, field, value), data);
    }

    /** Allows hazards that you intend, such as {@code stock_in_first_round}. */
    public Campaign accept(String... hazards) {
        return new Campaign(Maps.withAppended(settings, "accept", List.of(hazards)), data);
    }

    /** Declares that your table already has rows of this policy, and that your application keeps their owners from claiming. */
    public Campaign allowExistingRows() {
        return accept("rows_exist");
    }

    public String id() {
        return settings.get("id").toString();
    }

    Map<String, Object> settings() {
        return data.isEmpty() ? settings : Maps.with(settings, "data", data);
    }
}
