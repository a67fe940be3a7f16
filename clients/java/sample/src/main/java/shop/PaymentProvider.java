package shop;

import org.springframework.http.HttpHeaders;

/** Stands for the SDK of your payment provider. Implement it, and start the shop with the profile {@code payments}. */
interface PaymentProvider {
    /** What has become of one attempt to pay. Several attempts can have one order number, but each charge has its own payment id. */
    record Notice(Status status, String orderNumber, String paymentId) {}

    /** After {@code DECLINED}, the customer can try another card, and after {@code FAILED} not. {@code REFUNDED} means the whole amount. */
    enum Status {
        PAID, DECLINED, FAILED, REFUNDED
    }

    /** Reads a notice. Throws unless the provider has signed it, and its amount is that of the order. */
    Notice verify(byte[] body, HttpHeaders headers);

    /** Gives a charge back. The provider refunds once for each key, so a crash, a listener and a button can all ask. */
    void refund(String paymentId, String idempotencyKey);
}
