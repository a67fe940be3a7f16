package shop;

import jakarta.persistence.Entity;
import jakarta.persistence.EnumType;
import jakarta.persistence.Enumerated;
import jakarta.persistence.Id;
import jakarta.persistence.Table;
import jakarta.persistence.Version;
import java.time.LocalDateTime;
import java.time.ZoneId;
import org.springframework.http.HttpStatus;
import org.springframework.web.server.ResponseStatusException;

/** A row of member_coupon, for the profile "jpa". */
@Entity
@Table(name = "member_coupon")
class MemberCouponEntity {
    enum Status { ISSUED, USED, CANCELLED }

    @Id
    private Long id;
    @Enumerated(EnumType.STRING)
    private Status status;
    private LocalDateTime expiresAt;
    private LocalDateTime usedAt;
    private String orderNo;
    @Version
    private long version;

    void use(String orderNo) {
        LocalDateTime now = LocalDateTime.now(ZoneId.of("Asia/Seoul"));
        if (status != Status.ISSUED || !expiresAt.isAfter(now)) {
            throw new ResponseStatusException(HttpStatus.CONFLICT, "This coupon cannot be used.");
        }
        status = Status.USED;
        usedAt = now;
        this.orderNo = orderNo;
    }

    void giveBack(String orderNo) {
        if (status != Status.USED || !orderNo.equals(this.orderNo)) {
            throw new ResponseStatusException(HttpStatus.CONFLICT, "This order no longer has its coupon. Contact support.");
        }
        status = Status.ISSUED;
        usedAt = null;
        this.orderNo = null;
    }
}
