package shop;

import java.util.UUID;
import org.springframework.http.HttpStatus;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Isolation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.web.server.ResponseStatusException;
import shop.dibs.DibsCheckout;

/** Sells the shop's only product. Members pay with their points. */
@Service
class OrderService {
    private static final int PRICE = 20_000;

    record Policy(long id, int discount) {}

    record Order(long memberCouponId, int amount) {}

    private final JdbcClient database;
    private final Coupons coupons;
    private final DibsCheckout dibs;

    OrderService(JdbcClient database, Coupons coupons, DibsCheckout dibs) {
        this.database = database;
        this.coupons = coupons;
        this.dibs = dibs;
    }

    /** Returns the order number. With snapshot isolation, a simultaneous order would get an SQL error instead of 409. */
    @Transactional(isolation = Isolation.READ_COMMITTED)
    public String place(long memberId, long couponId) {
        Policy policy = findPolicy(memberId, couponId);
        int amount = PRICE - policy.discount();
        String orderNo = UUID.randomUUID().toString();
        database.sql("INSERT INTO orders (order_no, member_id, member_coupon_id, amount, ordered_at) VALUES (?, ?, ?, ?, NOW())")
                .params(orderNo, memberId, couponId, amount).update();
        if (dibs.manages(policy.id())) dibs.redeem(policy.id(), memberId, orderNo);
        else coupons.use(couponId, orderNo);
        pay(memberId, amount);
        return orderNo;
    }

    /** Refunds the points and gives the coupon back. The sweep frees a coupon that was redeemed through Dibs. */
    @Transactional(isolation = Isolation.READ_COMMITTED)
    public void cancel(long memberId, String orderNo) {
        Order order = database.sql("SELECT * FROM orders WHERE order_no = ? AND member_id = ? AND cancelled_at IS NULL FOR UPDATE")
                .params(orderNo, memberId).query(Order.class).optional()
                .orElseThrow(() -> new ResponseStatusException(HttpStatus.NOT_FOUND, "You have no such order, or it is already cancelled."));
        database.sql("UPDATE orders SET cancelled_at = NOW() WHERE order_no = ?").param(orderNo).update();
        Policy policy = findPolicy(memberId, order.memberCouponId());
        if (!dibs.manages(policy.id())) coupons.giveBack(order.memberCouponId(), orderNo);
        database.sql("UPDATE member SET point = point + ? WHERE id = ?").params(order.amount(), memberId).update();
    }

    private Policy findPolicy(long memberId, long couponId) {
        return database.sql("""
                SELECT p.id, p.discount FROM member_coupon c JOIN coupon_policy p ON p.id = c.coupon_policy_id
                WHERE c.id = ? AND c.member_id = ?""")
                .params(couponId, memberId).query(Policy.class).optional()
                .orElseThrow(() -> new ResponseStatusException(HttpStatus.NOT_FOUND, "You have no such coupon."));
    }

    private void pay(long memberId, int amount) {
        int rows = database.sql("UPDATE member SET point = point - ? WHERE id = ? AND point >= ?")
                .params(amount, memberId, amount).update();
        if (rows == 0) {
            throw new ResponseStatusException(HttpStatus.PAYMENT_REQUIRED, "You have too few points.");
        }
    }
}
