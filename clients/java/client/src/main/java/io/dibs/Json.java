package io.dibs;

import com.google.gson.FieldNamingPolicy;
import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.JsonDeserializer;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParseException;
import com.google.gson.JsonParser;
import com.google.gson.JsonPrimitive;
import com.google.gson.JsonSerializer;
import com.google.gson.ToNumberPolicy;
import com.google.gson.reflect.TypeToken;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.OffsetDateTime;
import java.time.ZoneId;
import java.time.ZonedDateTime;
import java.time.format.DateTimeFormatter;
import java.time.temporal.TemporalAccessor;
import java.time.temporal.TemporalAmount;
import java.util.Collections;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;

/** The JSON of the API. Unknown fields are skipped, and an unknown constant becomes {@code UNRECOGNIZED}. */
final class Json {
    private static final Gson GSON = new GsonBuilder()
            .setFieldNamingPolicy(FieldNamingPolicy.LOWER_CASE_WITH_UNDERSCORES)
            .setObjectToNumberStrategy(ToNumberPolicy.LONG_OR_DOUBLE)
            .disableHtmlEscaping()
            .registerTypeHierarchyAdapter(TemporalAccessor.class, times())
            .registerTypeHierarchyAdapter(TemporalAmount.class, times())
            .registerTypeHierarchyAdapter(ZoneId.class, times())
            .registerTypeAdapter(Instant.class, (JsonDeserializer<Instant>) (json, type, context) -> parseTime(json))
            .registerTypeAdapter(Availability.Refusal.class, constants(Availability.Refusal.class))
            .registerTypeAdapter(CouponEvent.Status.class, constants(CouponEvent.Status.class))
            .registerTypeAdapter(Win.State.class, constants(Win.State.class))
            .registerTypeAdapter(CampaignStatus.State.class, constants(CampaignStatus.State.class))
            .registerTypeAdapter(CampaignSummary.State.class, constants(CampaignSummary.State.class))
            .registerTypeAdapter(Applied.Result.class, constants(Applied.Result.class))
            .registerTypeAdapter(PollResult.Verdict.class, constants(PollResult.Verdict.class))
            .create();

    private Json() {}

    static byte[] write(Object value) {
        return GSON.toJson(value).getBytes(StandardCharsets.UTF_8);
    }

    /** Unlike {@link #write}, keeps a field that is null. */
    static byte[] writeFields(Map<String, ?> fields) {
        JsonObject object = new JsonObject();
        fields.forEach((name, value) -> object.add(name, GSON.toJsonTree(value)));
        return object.toString().getBytes(StandardCharsets.UTF_8);
    }

    /** A campaign's data has no fractions, so these become strings. Equal amounts get the same form, whatever their scale. */
    static Object toDataValue(Object value) {
        if (!(value instanceof BigDecimal decimal)) {
            return value;
        }
        BigDecimal amount = decimal.stripTrailingZeros();
        return amount.scale() <= 0 && amount.toBigInteger().bitLength() < Long.SIZE ? amount.toBigInteger() : amount.toPlainString();
    }

    static Map<String, Object> toMap(JsonObject object) {
        return Collections.unmodifiableMap(GSON.fromJson(object, new TypeToken<Map<String, Object>>() {}));
    }

    static <T> T read(JsonElement json, Class<T> type) {
        return GSON.fromJson(json, type);
    }

    static Optional<JsonObject> parseObject(String text) {
        try {
            return JsonParser.parseString(text) instanceof JsonObject object ? Optional.of(object) : Optional.empty();
        } catch (JsonParseException invalid) {
            return Optional.empty();
        }
    }

    static <E extends Enum<E>> E constant(Class<E> type, String name) {
        try {
            return Enum.valueOf(type, name.toUpperCase(Locale.ROOT));
        } catch (IllegalArgumentException newer) {
            return Enum.valueOf(type, "UNRECOGNIZED");
        }
    }

    /** The API writes a time in RFC 3339, and a coupon event in ms since 1970. */
    private static Instant parseTime(JsonElement time) {
        return time.getAsJsonPrimitive().isNumber() ? Instant.ofEpochMilli(time.getAsLong()) : Instant.parse(time.getAsString());
    }

    private static JsonSerializer<Object> times() {
        return (time, type, context) -> new JsonPrimitive(formatTime(time));
    }

    /** Their own {@code toString} omits zero seconds, which RFC 3339 requires. */
    private static String formatTime(Object time) {
        if (time instanceof ZonedDateTime || time instanceof OffsetDateTime) {
            return Instant.from((TemporalAccessor) time).toString();
        }
        return time instanceof LocalDateTime local ? DateTimeFormatter.ISO_LOCAL_DATE_TIME.format(local) : time.toString();
    }

    private static <E extends Enum<E>> JsonDeserializer<E> constants(Class<E> type) {
        return (json, declared, context) -> constant(type, json.getAsString());
    }
}
