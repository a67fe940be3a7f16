package io.dibs;

import java.time.Instant;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * What a page shows to one user.
 *
 * @param canClaim whether a new claim would now win, or join the waitlist or the draw
 * @param wouldWait whether that claim would only join the waitlist or the draw
 * @param refusal why the user cannot claim
 * @param remaining the units of the choice that anybody can win now. It is 0 outside the opening times
 * @param nextOpensAt the next opening with units. With {@code LIMIT_REACHED}, the first one at which that limit has room
 * @param wins the user's coupons and reservations that count against their limits in the open or the next round, latest first
 */
public record Availability(
        boolean canClaim, boolean wouldWait, @Nullable Refusal refusal, long remaining, @Nullable Instant nextOpensAt, List<Win> wins) {
    /** Why a user cannot claim now. {@code WAITLISTED} means that they already wait, or have entered the draw. */
    public enum Refusal {
        NOT_OPEN, PAUSED, CLOSED, SOLD_OUT, LIMIT_REACHED, NOT_ELIGIBLE, DRAW_PENDING, WAITLISTED, UNRECOGNIZED
    }
}
