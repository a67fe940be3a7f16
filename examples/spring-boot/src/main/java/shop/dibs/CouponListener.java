package shop.dibs;

import java.util.Set;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.stereotype.Component;

/** Records a notification for each coupon event that a member should know about. */
@Component
class CouponListener {
    private static final Set<String> TYPES = Set.of("issued", "cancelled");

    /** Events about a campaign have no user. Spring logs and skips an event whose user is not a number. */
    record Event(String campaign, Long user) {}

    private final JdbcClient database;

    CouponListener(JdbcClient database) {
        this.database = database;
    }

    /** Reads {@code ce_id}, because Spring uses the header name {@code id} for an id of its own. */
    @KafkaListener(topics = "dibs.coupons")
    void notifyMember(Event event, @Header("ce_id") String id, @Header("ce_type") String type) {
        if (!TYPES.contains(type)) return;
        database.sql("""
                INSERT INTO notification (event_id, member_id, campaign, type) VALUES (?, ?, ?, ?)
                ON DUPLICATE KEY UPDATE event_id = event_id""").params(id, event.user(), event.campaign(), type).update();
    }
}
