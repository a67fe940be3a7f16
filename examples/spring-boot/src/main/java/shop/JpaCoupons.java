package shop;

import jakarta.persistence.EntityManager;
import jakarta.persistence.PersistenceContext;
import org.springframework.context.annotation.Profile;
import org.springframework.stereotype.Component;

/** Loads a coupon and changes it in memory. Hibernate saves it at the commit, after the payment. */
@Component
@Profile("jpa")
class JpaCoupons implements Coupons {
    @PersistenceContext
    private EntityManager entities;

    @Override
    public void use(long couponId, String orderNo) {
        entities.find(MemberCouponEntity.class, couponId).use(orderNo);
    }

    @Override
    public void giveBack(long couponId, String orderNo) {
        entities.find(MemberCouponEntity.class, couponId).giveBack(orderNo);
    }
}
