package io.dibs;

import java.time.Instant;
import org.jspecify.annotations.Nullable;

/** The result of a claim. */
public sealed interface ClaimResult {
    /** This call has won the coupon, even if it needed retries. Its row follows a moment later. */
    record Won(Win win) implements ClaimResult {}

    /** The user has the coupon from an earlier call, and gets no further one. */
    record AlreadyWon(Win win) implements ClaimResult {}

    /** The user has a reservation, which must be confirmed by {@link Win#confirmBy()}. */
    record Reserved(Win win) implements ClaimResult {}

    /** The user has won in a campaign with a pace, and waits to be admitted. */
    record Queued(Win win) implements ClaimResult {}

    /** The user waits for a cancellation or a draw. The first position is 1. */
    record Waitlisted(long position) implements ClaimResult {}

    /**
     * This call wins nothing.
     *
     * @param opensAt the next opening, if Dibs names one
     * @param win with {@code LIMIT_REACHED}, the user's latest coupon or reservation that counts against the limit
     */
    record Rejected(Reason reason, String message, @Nullable Instant opensAt, @Nullable Win win) implements ClaimResult {}

    /** A newer server has accepted the claim with a verdict that this library does not know. */
    record Unrecognized(String verdict) implements ClaimResult {}

    /** Why a claim is rejected. */
    enum Reason {
        SOLD_OUT, NOT_OPEN, PAUSED, CLOSED, LIMIT_REACHED, NOT_ELIGIBLE, CANCELLED, EXPIRED, DRAW_PENDING, UNRECOGNIZED
    }
}
