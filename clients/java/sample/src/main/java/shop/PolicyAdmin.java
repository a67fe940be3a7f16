package shop;

import io.dibs.Campaign;
import io.dibs.Change;
import io.dibs.Dibs;
import io.dibs.DibsException;
import org.springframework.stereotype.Component;

/** What the shop's admin page calls. */
@Component
record PolicyAdmin(Dibs dibs, CouponPolicies policies, MemberCoupons coupons) {
    void publish(CouponPolicy policy) {
        long id = policies.save(policy).id;
        try {
            dibs.apply(Campaign.of("coupon-" + id, policy.totalQuantity).data("policy_id", id));
        } catch (DibsException failure) {
            policies.deleteById(id);
            throw failure;
        }
    }

    void changeTotal(CouponPolicy policy, int total) {
        dibs.change(Change.of("coupon-" + policy.id).stock(total));
        policy.totalQuantity = total;
        policies.save(policy);
    }

    void setEnabled(long id, boolean isEnabled) {
        if (isEnabled) {
            dibs.resume("coupon-" + id);
        } else {
            dibs.pause("coupon-" + id);
        }
    }

    void delete(CouponPolicy policy) {
        dibs.closeCampaign("coupon-" + policy.id);
        policy.deleted = true;
        policies.save(policy);
    }

    void refreshIssuedQuantity(long id) {
        policies.setIssuedQuantity(id, coupons.countByPolicyIdAndStatusNot(id, "CANCELLED"));
    }
}
