package shop;

import java.util.Optional;
import org.springframework.data.jpa.repository.JpaRepository;
import org.springframework.data.jpa.repository.Modifying;
import org.springframework.data.jpa.repository.Query;
import org.springframework.transaction.annotation.Transactional;

interface TicketOrders extends JpaRepository<TicketOrder, String> {
    /** A refund on another thread can overtake the delivery, so a cancelled order stays without a ticket. */
    @Transactional
    @Modifying
    @Query("UPDATE TicketOrder SET paymentId = ?2, code = ?3 WHERE number = ?1 AND cancelled = false")
    void deliver(String number, String paymentId, String code);

    @Transactional
    @Modifying
    @Query("UPDATE TicketOrder SET code = null, cancelled = true WHERE number = ?1")
    void cancel(String number);

    @Query("SELECT paymentId FROM TicketOrder WHERE campaign = ?1 AND ticketRank = ?2 AND paymentId IS NOT NULL")
    Optional<String> findPaymentId(String campaign, long rank);

    @Transactional
    @Modifying
    @Query("UPDATE TicketOrder SET code = null, cancelled = true WHERE campaign = ?1 AND ticketRank = ?2")
    void cancelTicket(String campaign, long rank);

    @Transactional
    @Modifying
    @Query("""
            UPDATE TicketOrder SET ticketRank = ?3, code = ?4
            WHERE campaign = ?1 AND ticketRank = ?2 AND paymentId IS NOT NULL AND cancelled = false""")
    void replaceTicket(String campaign, long oldRank, long newRank, String code);
}
