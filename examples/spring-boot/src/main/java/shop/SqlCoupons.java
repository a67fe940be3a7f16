package shop;

import org.springframework.context.annotation.Profile;
import org.springframework.http.HttpStatus;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.stereotype.Component;
import org.springframework.web.server.ResponseStatusException;

/** Checks and changes a coupon in one conditional UPDATE. */
@Component
@Profile("!jpa")
class SqlCoupons implements Coupons {
    private final JdbcClient database;

    SqlCoupons(JdbcClient database) {
        this.database = database;
    }

    @Override
    public void use(long couponId, String orderNo) {
        int rows = database.sql("""
                UPDATE member_coupon SET status = 'USED', used_at = NOW(), order_no = ?, version = version + 1
                WHERE id = ? AND status = 'ISSUED' AND expires_at > NOW()""").params(orderNo, couponId).update();
        if (rows != 1) {
            throw new ResponseStatusException(HttpStatus.CONFLICT, "This coupon cannot be used.");
        }
    }

    @Override
    public void giveBack(long couponId, String orderNo) {
        int rows = database.sql("""
                UPDATE member_coupon SET status = 'ISSUED', used_at = NULL, order_no = NULL, version = version + 1
                WHERE id = ? AND status = 'USED' AND order_no = ?""").params(couponId, orderNo).update();
        if (rows != 1) {
            throw new ResponseStatusException(HttpStatus.CONFLICT, "This order no longer has its coupon. Contact support.");
        }
    }
}
