package shop.dibs;

import java.util.Map;
import org.slf4j.LoggerFactory;
import org.springframework.http.HttpStatus;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.web.client.HttpClientErrorException;
import org.springframework.web.client.RestClient;
import org.springframework.web.client.RestClientException;
import org.springframework.web.server.ResponseStatusException;

/** Redeems coupons through Dibs, and frees those of orders that roll back or are cancelled. Only the profile "redeem" uses it. */
@Component
public class DibsCheckout {
    record Coupon(String code, String order) {}

    private final RestClient dibs;
    private final Map<Long, String> campaigns;
    private final JdbcClient database;

    DibsCheckout(RestClient dibsClient, DibsConfig.Settings settings, JdbcClient database) {
        this.dibs = dibsClient;
        this.campaigns = settings.campaigns();
        this.database = database;
    }

    public boolean manages(long policyId) {
        return campaigns.containsKey(policyId);
    }

    /** Call this in the order's transaction, after the INSERT of the order. The sweep relies on the lock of that row. */
    public void redeem(long policyId, long memberId, String orderNo) {
        try {
            String code = fetchCode(policyId, memberId);
            // Register first, because a call without an answer may have redeemed the coupon.
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                private boolean mayHaveCommitted;

                @Override
                public void beforeCommit(boolean readOnly) {
                    mayHaveCommitted = true;
                }

                @Override
                public void afterCompletion(int status) {
                    // After a failed commit, the order may exist whatever the status says. The sweep decides that case.
                    if (!mayHaveCommitted) unredeem(code, orderNo);
                }
            });
            dibs.post().uri("/coupons/{code}/redeem", code).body(Map.of("by", "shop", "order", orderNo)).retrieve().toBodilessEntity();
        } catch (HttpClientErrorException.Conflict | HttpClientErrorException.Gone refusal) {
            throw new ResponseStatusException(HttpStatus.CONFLICT, "This coupon cannot be used.", refusal);
        } catch (RestClientException failure) {
            throw new ResponseStatusException(HttpStatus.SERVICE_UNAVAILABLE, "Nothing was ordered. Try again.", failure);
        }
    }

    /** Frees the coupons of cancelled orders, and those whose undo was lost. Any number of instances may run it. */
    @Scheduled(fixedDelayString = "${dibs.sweep-interval}")
    void sweep() {
        campaigns.keySet().forEach(policyId -> database.sql("""
                SELECT member_id FROM member_coupon c WHERE coupon_policy_id = ? AND status = 'USED'
                AND NOT EXISTS (SELECT 1 FROM orders WHERE member_coupon_id = c.id AND cancelled_at IS NULL)""")
                .param(policyId).query(Long.class).list().forEach(memberId -> freeIfOrderIsGone(policyId, memberId)));
    }

    private void freeIfOrderIsGone(long policyId, long memberId) {
        try {
            Coupon coupon = dibs.get().uri("/coupons/{code}", fetchCode(policyId, memberId)).retrieve().body(Coupon.class);
            if (coupon.order() == null) return;
            // FOR UPDATE waits for a transaction that has inserted the order. So a missing order has rolled back or is cancelled.
            var order = database.sql("SELECT 1 FROM orders WHERE order_no = ? AND cancelled_at IS NULL FOR UPDATE").param(coupon.order());
            if (order.query().listOfRows().isEmpty()) unredeem(coupon.code(), coupon.order());
        } catch (RuntimeException failure) {
            LoggerFactory.getLogger(getClass()).warn("The next sweep checks member {} again: {}", memberId, failure.toString());
        }
    }

    private String fetchCode(long policyId, long memberId) {
        return dibs.get().uri("/campaigns/{campaign}/claims/{user}", campaigns.get(policyId), memberId).retrieve().body(Coupon.class).code();
    }

    /** Changes nothing unless this order has redeemed the coupon. */
    private void unredeem(String code, String orderNo) {
        dibs.post().uri("/coupons/{code}/unredeem", code).body(Map.of("order", orderNo)).retrieve().toBodilessEntity();
    }
}
