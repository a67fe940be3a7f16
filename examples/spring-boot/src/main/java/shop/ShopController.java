package shop;

import jakarta.servlet.http.HttpServletRequest;
import java.time.LocalDateTime;
import java.util.List;
import java.util.Map;
import org.springframework.dao.OptimisticLockingFailureException;
import org.springframework.http.HttpStatus;
import org.springframework.http.ProblemDetail;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.web.bind.annotation.ExceptionHandler;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.ResponseStatus;
import org.springframework.web.bind.annotation.RestController;

@RestController
class ShopController {
    record MemberCoupon(long id, long couponPolicyId, String status, LocalDateTime issuedAt, LocalDateTime expiresAt) {}

    record NewOrder(long couponId) {}

    private final Login login;
    private final OrderService orders;
    private final JdbcClient database;

    ShopController(Login login, OrderService orders, JdbcClient database) {
        this.login = login;
        this.orders = orders;
        this.database = database;
    }

    @GetMapping("/coupons")
    List<MemberCoupon> listCoupons(HttpServletRequest request) {
        return database.sql("SELECT * FROM member_coupon WHERE member_id = ? ORDER BY id")
                .param(login.memberId(request)).query(MemberCoupon.class).list();
    }

    @PostMapping("/orders")
    @ResponseStatus(HttpStatus.CREATED)
    Map<String, String> placeOrder(@RequestBody NewOrder order, HttpServletRequest request) {
        return Map.of("orderNo", orders.place(login.memberId(request), order.couponId()));
    }

    @PostMapping("/orders/{orderNo}/cancel")
    @ResponseStatus(HttpStatus.NO_CONTENT)
    void cancelOrder(@PathVariable String orderNo, HttpServletRequest request) {
        orders.cancel(login.memberId(request), orderNo);
    }

    /** With JPA, the commit fails if the coupon has changed since it was loaded. */
    @ExceptionHandler(OptimisticLockingFailureException.class)
    ProblemDetail rejectChangedCoupon() {
        return ProblemDetail.forStatusAndDetail(HttpStatus.CONFLICT, "This coupon has changed meanwhile. Try again.");
    }
}
