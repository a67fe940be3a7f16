package io.dibs;

/** What has become of a payment's coupon. Give the money back unless it is {@link Used}. */
public sealed interface RefundResult {
    /** The coupon or the reservation is cancelled. A repeated call gets this result again. */
    record Cancelled(Win win) implements RefundResult {}

    /** This payment has no coupon to cancel. Another payment has bought it and keeps it, or the win has expired or does not exist. */
    record NoCoupon() implements RefundResult {}

    /** The coupon is used, or your table does not have it as unused. Nothing has changed. To refund it anyway, undo the use first. */
    record Used() implements RefundResult {}
}
