package shop;

/** Records the use of coupons in member_coupon. Call it in the order's transaction. */
interface Coupons {
    void use(long couponId, String orderNo);

    void giveBack(long couponId, String orderNo);
}
