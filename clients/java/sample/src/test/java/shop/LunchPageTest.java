package shop;

import static org.assertj.core.api.Assertions.assertThat;

import io.dibs.ClaimResult;
import io.dibs.Dibs;
import io.dibs.test.AutoConfigureDibs;
import io.dibs.test.DibsTestServer;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;

@SpringBootTest
@AutoConfigureDibs(couponTable = "file:table.toml", clockStart = "2030-05-01T09:00:00+09:00")
class LunchPageTest {
    @Autowired Dibs dibs;
    @Autowired DibsTestServer server;
    @Autowired MemberCoupons coupons;
    @Autowired LunchController controller;

    @BeforeEach
    @AfterEach
    void reset() {
        server.reset();
        coupons.deleteAllInBatch();
    }

    @Test
    void the_page_shows_todays_coupon_and_nothing_on_the_holiday() {
        Instant afterHoliday = Instant.parse("2030-05-06T10:00:00+09:00");
        dibs.applyResource("campaigns/lunch.toml");
        assertThat(pageAt("2030-05-04T10:01:00+09:00")).isEqualTo(new LunchController.Page(true, 100, afterHoliday, List.of()));

        String code = ((ClaimResult.Won) dibs.claim("lunch", 1)).win().code();
        assertThat(((ClaimResult.AlreadyWon) dibs.claim("lunch", 1)).win().code()).isEqualTo(code);
        assertThat(pageAt("2030-05-04T12:00:00+09:00")).isEqualTo(new LunchController.Page(false, 99, afterHoliday, List.of(code)));
        assertThat(pageAt("2030-05-05T12:00:00+09:00")).isEqualTo(new LunchController.Page(false, 0, afterHoliday, List.of()));
    }

    private LunchController.Page pageAt(String time) {
        server.advance(Duration.between(server.now(), Instant.parse(time)));
        return controller.show(new LoginMember(1));
    }
}
