package shop;

import jakarta.persistence.Entity;
import jakarta.persistence.GeneratedValue;
import jakarta.persistence.GenerationType;
import jakarta.persistence.Id;
import jakarta.persistence.Version;

@Entity
class MemberCoupon {
    @Id
    @GeneratedValue(strategy = GenerationType.IDENTITY)
    Long id;
    long memberId;
    long policyId;
    int roundNo = 1;
    String status;
    @Version
    long version;
}
