package io.dibs;

import java.util.List;
import java.util.Map;

/** A maximum number of units, such as {@code Limit.of(1).per("user", "round")}. */
public final class Limit {
    private final long max;
    private final List<String> keys;

    private Limit(long max, List<String> keys) {
        this.max = max;
        this.keys = keys;
    }

    public static Limit of(long max) {
        return new Limit(max, List.of());
    }

    /** Returns a limit that counts each combination of these keys. A key is {@code user}, {@code round}, a period, a choice or a fact. */
    public Limit per(String... keys) {
        return new Limit(max, List.of(keys));
    }

    Map<String, Object> fields() {
        return Map.of("per", keys, "max", max);
    }
}
