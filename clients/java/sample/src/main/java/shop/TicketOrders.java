package shop;

import org.springframework.data.jpa.repository.JpaRepository;
import org.springframework.data.jpa.repository.Modifying;
import org.springframework.data.jpa.repository.Query;
import org.springframework.transaction.annotation.Transactional;

interface TicketOrders extends JpaRepository<TicketOrder, String> {
    /** A refund on another thread can overtake the delivery, so a cancelled order stays without a ticket. */
    @Transactional
    @Modifying
    @Query("UPDATE TicketOrder SET code = ?2 WHERE number = ?1 AND cancelled = false")
    void deliver(String number, String code);

    @Transactional
    @Modifying
    @Query("UPDATE TicketOrder SET code = null, cancelled = true WHERE number = ?1")
    void cancel(String number);
}
