package shop;

import io.dibs.CouponEvent;
import io.dibs.WebhookVerifier;
import org.springframework.context.annotation.Profile;
import org.springframework.http.HttpHeaders;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RequestHeader;
import org.springframework.web.bind.annotation.RestController;

/** Follows what staff, sagas and customers do to tickets. After an exception, Dibs sends the event again. */
@Profile("payments")
@RestController
record TicketEvents(WebhookVerifier verifier, TicketOrders orders, PaymentProvider provider) {
    @PostMapping("/dibs/events")
    void receive(@RequestBody byte[] body, @RequestHeader HttpHeaders headers) {
        verifier.verify(body, headers::getFirst).coupon().ifPresent(this::follow);
    }

    void follow(CouponEvent event) {
        if (event.refundDue()) {
            // An erased winner's order is a placeholder, so look for the stored payment first.
            String paymentId = orders.findPaymentId(event.campaign(), event.rank()).orElse(event.order());
            provider.refund(paymentId, /* idempotencyKey */ paymentId);
            orders.cancelTicket(event.campaign(), event.rank());
        } else if (event.replacesRank() != null) {
            orders.replaceTicket(event.campaign(), event.replacesRank(), event.rank(), event.code());
        }
    }
}
