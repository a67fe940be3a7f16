package shop;

import static org.assertj.core.api.Assertions.assertThat;

import io.dibs.ClaimResult;
import io.dibs.Dibs;
import io.dibs.test.AutoConfigureDibs;
import io.dibs.test.DibsTestServer;
import java.time.Duration;
import java.time.Instant;
import java.util.stream.LongStream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;

@SpringBootTest
@AutoConfigureDibs(couponTable = "file:table.toml", clockStart = "2030-05-01T09:00:00+09:00")
class LunchTest {
    @Autowired Dibs dibs;
    @Autowired DibsTestServer server;
    @Autowired MemberCoupons coupons;

    @BeforeEach
    @AfterEach
    void reset() {
        server.reset();
        coupons.deleteAllInBatch();
    }

    @Test
    void each_day_but_the_holiday_has_a_hundred_winners() {
        dibs.applyResource("campaigns/lunch.toml");

        assertThat(countWinnersAt("2030-05-04T10:01:00+09:00")).isEqualTo(100);
        assertThat(countWinnersAt("2030-05-05T10:01:00+09:00")).isZero();
        assertThat(countWinnersAt("2030-05-06T10:01:00+09:00")).isEqualTo(100);
        server.settle();
        assertThat(coupons.count()).isEqualTo(200);
    }

    long countWinnersAt(String time) {
        server.advance(Duration.between(server.now(), Instant.parse(time)));
        return LongStream.rangeClosed(1, 150).filter(id -> dibs.claim("lunch", id) instanceof ClaimResult.Won).count();
    }
}
