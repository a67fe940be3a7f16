package io.dibs;

/** What has become of a payment's coupon. After {@link Used} and {@link OtherPayment}, the customer still has the coupon. */
public sealed interface RefundResult {
    /** The coupon or the reservation is cancelled. A repeated call gets this result again. */
    record Cancelled(Win win) implements RefundResult {}

    /** There is no coupon to cancel, because the win has expired or does not exist. */
    record NoCoupon() implements RefundResult {}

    /** Another payment has bought the coupon, which stays valid. This one is a second charge, or its id is wrong. */
    record OtherPayment() implements RefundResult {}

    /** The coupon is used, or your table does not have it as unused. Nothing has changed. To refund it anyway, undo the use first. */
    record Used() implements RefundResult {}
}
