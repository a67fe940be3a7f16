package io.dibs;

import com.google.gson.JsonNull;
import java.time.Instant;
import java.time.LocalDate;
import java.time.ZoneId;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/** Some new settings of a campaign, for {@link Dibs#change}. Each method returns a new change. */
public final class Change {
    private final String campaign;
    private final Map<String, Object> settings;

    private Change(String campaign, Map<String, Object> settings) {
        this.campaign = campaign;
        this.settings = settings;
    }

    public static Change of(String campaign) {
        return new Change(campaign, Map.of());
    }

    /** Sets the total, including the coupons that are already won. */
    public Change stock(long total) {
        return set("stock", total);
    }

    public Change title(String title) {
        return set("title", title);
    }

    public Change opensAt(Instant time) {
        return set("opens_at", time);
    }

    /** {@code null} removes the deadline. */
    public Change closesAt(@Nullable Instant time) {
        return time == null ? remove("closes_at") : set("closes_at", time);
    }

    /** Sets the calendar of daily rounds and of {@link #validDays}. */
    public Change zone(ZoneId zone) {
        return set("zone", zone);
    }

    /** Replaces the schedule. Dibs rejects one that leaves out a future holiday. */
    public Change rounds(Rounds rounds) {
        return set("rounds", rounds.fields());
    }

    /** Adds dates without rounds, and keeps the other holidays. */
    public Change addHolidays(LocalDate... dates) {
        return append("add_holidays", List.of(dates));
    }

    /** Gives these holidays their rounds again. Dibs rejects a date that is no holiday. */
    public Change removeHolidays(LocalDate... dates) {
        return append("remove_holidays", List.of(dates));
    }

    /** Replaces the limit that has the same keys and counts the same. Dibs rejects the change if there is none. */
    public Change setLimit(Limit limit) {
        return append("set_limits", List.of(limit.fields()));
    }

    /** Adds a limit, and keeps the others. */
    public Change addLimit(Limit limit) {
        return append("add_limits", List.of(limit.fields()));
    }

    /** Removes the limit of units that has these keys. Dibs rejects the change if there is none. */
    public Change removeLimit(String... keys) {
        return append("remove_limits", List.of(Map.of("per", List.of(keys))));
    }

    /** Like {@link #removeLimit}, for a limit that {@linkplain Limit#countingWins counts wins}. */
    public Change removeLimitOfWins(String... keys) {
        return append("remove_limits", List.of(Map.of("per", List.of(keys), "counts", "wins")));
    }

    /** Sets all limits. Dibs rejects a list that leaves out one of the campaign's limits. */
    public Change limits(Limit... limits) {
        return set("limits", Stream.of(limits).map(Limit::fields).toList());
    }

    /** Lets signed-in customers claim at Dibs itself, past the checks of your controller. */
    public Change customersClaim(boolean isAllowed) {
        return set("customers_claim", isAllowed);
    }

    /** Names the choice whose value is the only store that can redeem a coupon. */
    public Change storeChoice(String choice) {
        return set("store_choice", choice);
    }

    public Change validDays(int days) {
        return set("valid_days", days);
    }

    /** {@code null} removes the deadline. */
    public Change validUntil(@Nullable Instant time) {
        return time == null ? remove("valid_until") : set("valid_until", time);
    }

    public Change perUserLimit(int coupons) {
        return set("per_user_limit", coupons);
    }

    public Change waitlist(int places) {
        return set("waitlist", places);
    }

    /** Replaces all of the campaign's {@linkplain Campaign#data data}. */
    public Change replaceData(Map<String, ?> data) {
        Map<String, Object> values = Map.of();
        for (Map.Entry<String, ?> entry : data.entrySet()) {
            values = Maps.with(values, entry.getKey(), Json.toDataValue(entry.getValue()));
        }
        return set("data", values);
    }

    /** Sets any field of the HTTP API to a string, number, boolean, instant, list or map. */
    public Change set(String field, Object value) {
        return new Change(campaign, Maps.with(settings, field, value));
    }

    /** Removes a deadline, such as {@code closes_at}, or the {@code stock}. */
    public Change remove(String field) {
        return set(field, JsonNull.INSTANCE);
    }

    /** Takes settings out of the definition, so that they follow their defaults again. */
    public Change unset(String... fields) {
        return append("unset", List.of(fields));
    }

    /** Allows hazards that you intend, such as {@code stock_in_first_round}. */
    public Change accept(String... hazards) {
        return append("accept", List.of(hazards));
    }

    private Change append(String field, List<?> values) {
        return new Change(campaign, Maps.withAppended(settings, field, values));
    }

    public String campaign() {
        return campaign;
    }

    Map<String, Object> settings() {
        return settings;
    }
}
