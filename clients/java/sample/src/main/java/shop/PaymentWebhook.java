package shop;

import io.dibs.ConfirmResult;
import io.dibs.Dibs;
import io.dibs.Payment;
import io.dibs.RefundResult;
import io.dibs.Win;
import org.slf4j.LoggerFactory;
import org.springframework.context.annotation.Profile;
import org.springframework.http.HttpHeaders;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RequestHeader;
import org.springframework.web.bind.annotation.RestController;

/** Takes the provider's notices, which arrive late, twice and in any sequence. After an exception, the provider sends one again. */
@Profile("payments")
@RestController
record PaymentWebhook(Dibs dibs, TicketOrders orders, PaymentProvider provider) {
    @PostMapping("/payments/notices")
    void receive(@RequestBody byte[] body, @RequestHeader HttpHeaders headers) {
        PaymentProvider.Notice notice = provider.verify(body, headers);
        TicketOrder order = orders.findById(notice.orderNumber()).orElseThrow();
        switch (notice.status()) {
            case PAID -> confirm(order, notice.paymentId());
            case DECLINED -> { } // The reservation waits for another card.
            case FAILED -> dibs.release(order.campaign, order.memberId, order.winRank);
            case REFUNDED -> takeTicketBack(order, notice.paymentId());
        }
    }

    void confirm(TicketOrder order, String paymentId) {
        Payment payment = order.payment(paymentId);
        switch (dibs.confirm(payment)) {
            case ConfirmResult.Confirmed(Win win) -> orders.deliver(order.number, paymentId, win.code());
            case ConfirmResult.RefundDue _ -> {
                provider.refund(paymentId, /* idempotencyKey */ paymentId);
                dibs.refund(payment); // A repeated notice then gets AlreadyRefunded.
            }
            case ConfirmResult.AlreadyRefunded _, ConfirmResult.Replaced _ -> { }
        }
    }

    /** Returns whether the customer is left without a ticket. */
    boolean takeTicketBack(TicketOrder order, String paymentId) {
        return switch (dibs.refund(order.payment(paymentId))) {
            case RefundResult.Cancelled _ -> {
                orders.cancel(order.number);
                yield true;
            }
            case RefundResult.NoCoupon _ -> true;
            case RefundResult.OtherPayment _ -> false;
            case RefundResult.Used _ -> {
                LoggerFactory.getLogger(getClass()).warn("Refund of the used ticket of order {}", order.number);
                yield false;
            }
        };
    }
}
