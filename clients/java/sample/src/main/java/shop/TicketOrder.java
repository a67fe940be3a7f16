package shop;

import io.dibs.Payment;
import io.dibs.Win;
import jakarta.persistence.Entity;
import jakarta.persistence.Id;

/** The order of a reserved ticket. The checkout commits it before it sends the customer to the payment provider. */
@Entity
class TicketOrder {
    @Id
    String number;
    String campaign;
    String memberId;
    long winRank;
    /** The rank of the current ticket. It differs from {@code winRank} after a replacement. */
    long ticketRank;
    /** The charge that has bought the ticket. It is null before the delivery. */
    String paymentId;
    /** The ticket. It is null before the delivery, and after a refund. */
    String code;
    boolean cancelled;

    TicketOrder() {}

    TicketOrder(String number, Win reservation) {
        this.number = number;
        campaign = reservation.campaign();
        memberId = reservation.user();
        winRank = reservation.rank();
        ticketRank = winRank;
    }

    Payment payment(String paymentId) {
        return new Payment(campaign, memberId, winRank, paymentId);
    }
}
