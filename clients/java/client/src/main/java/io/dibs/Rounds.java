package io.dibs;

import java.time.DayOfWeek;
import java.time.Duration;
import java.time.LocalDate;
import java.time.LocalTime;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.stream.Stream;

/** The daily rounds of a campaign, in the calendar of its {@linkplain Campaign#zone zone}. Each method returns new rounds. */
public final class Rounds {
    private final Map<String, Object> fields;

    private Rounds(Map<String, Object> fields) {
        this.fields = fields;
    }

    /** Opens a round at each of these times, on {@code days} calendar days. A day's last round ends at midnight. */
    public static Rounds daily(LocalDate from, int days, LocalTime... times) {
        return new Rounds(Map.of("daily", List.of(times), "from", from, "days", days));
    }

    /** Adds dates without rounds, such as holidays. They still count as days. */
    public Rounds except(LocalDate... dates) {
        return new Rounds(Maps.withAppended(fields, "except", List.of(dates)));
    }

    /** Opens only on these days of the week. The others still count as days. */
    public Rounds weekdays(DayOfWeek... days) {
        return new Rounds(Maps.with(fields, "weekdays", Stream.of(days).map(Rounds::nameOf).toList()));
    }

    /** Keeps each round open for this time, even past midnight. */
    public Rounds openFor(Duration time) {
        return new Rounds(Maps.with(fields, "open_seconds", time.toSeconds()));
    }

    static String nameOf(DayOfWeek day) {
        return day.name().substring(0, 3).toLowerCase(Locale.ROOT);
    }

    Map<String, Object> fields() {
        return fields;
    }
}
