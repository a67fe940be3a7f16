package io.dibs;

/** What a successful payment has bought. Deliver only after {@link Confirmed}. */
public sealed interface ConfirmResult {
    /** This payment has bought the coupon, so deliver it. A repeated call gets this result again. */
    record Confirmed(Win win) implements ConfirmResult {}

    /** This payment has bought nothing, so give the money back. A repeated call gets this result until you call {@link Dibs#refund}. */
    record RefundDue(Reason reason) implements ConfirmResult {}

    /** This payment was refunded, or its coupon has ended since. Neither deliver nor give the money back. */
    record AlreadyRefunded() implements ConfirmResult {}

    /** This payment has bought a coupon that staff have replaced. The customer has the new one, so keep the money. */
    record Replaced() implements ConfirmResult {}

    /** Why a payment has bought nothing. Each constant is a problem of the HTTP API. */
    enum Reason {
        /** Another payment has bought the coupon. */
        ALREADY_CONFIRMED,
        /** The reservation has run out. */
        EXPIRED,
        /** The coupon's validity has ended before the payment. */
        COUPON_EXPIRED,
        /** Staff have recalled the campaign's coupons. */
        RECALLED,
        /** The reservation was released, or never existed. */
        NO_SUCH_WIN
    }
}
