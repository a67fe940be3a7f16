package io.dibs;

import java.time.DayOfWeek;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;

/** A maximum number of units, such as {@code Limit.of(1).per("user", "week")}. Each method returns a new limit. */
public final class Limit {
    private final long max;
    private final List<String> keys;
    private final Map<String, Object> maxByDate;
    private final boolean countsWins;

    private Limit(long max, List<String> keys, Map<String, Object> maxByDate, boolean countsWins) {
        this.max = max;
        this.keys = keys;
        this.maxByDate = maxByDate;
        this.countsWins = countsWins;
    }

    public static Limit of(long max) {
        return new Limit(max, List.of(), Map.of(), false);
    }

    /**
     * Counts each combination of these keys. A key is {@code user}, {@code round}, a period, a choice or a fact.
     * Daily rounds have the periods {@code day}, {@code week} and {@code month}.
     */
    public Limit per(String... keys) {
        return new Limit(max, List.of(keys), maxByDate, countsWins);
    }

    /** Gives this day of the week another maximum, in a limit per {@code round} or {@code day}. */
    public Limit on(DayOfWeek day, long max) {
        return withMax(Rounds.nameOf(day), max);
    }

    /** Gives this date another maximum, whatever its day of the week has. */
    public Limit on(LocalDate date, long max) {
        return withMax(date.toString(), max);
    }

    /** Gives the round that opens at this local time another maximum. */
    public Limit on(LocalDateTime opening, long max) {
        return withMax(opening.toString(), max);
    }

    /** Counts each win once, however many units it has. */
    public Limit countingWins() {
        return new Limit(max, keys, maxByDate, true);
    }

    private Limit withMax(String when, long ownMax) {
        return new Limit(max, keys, Maps.with(maxByDate, when, ownMax), countsWins);
    }

    Map<String, Object> fields() {
        Map<String, Object> fields = Map.of("per", keys, "max", maxByDate.isEmpty() ? max : allMaximums());
        return countsWins ? Maps.with(fields, "counts", "wins") : fields;
    }

    /** With {@code by}, the server cannot take {@code sat} for the value of a choice. */
    private Map<String, Object> allMaximums() {
        String period = Stream.of("round", "day", "week", "month").filter(keys::contains).findFirst().orElse(null);
        return Maps.withOptional(Maps.with(maxByDate, "*", max), "by", period);
    }
}
