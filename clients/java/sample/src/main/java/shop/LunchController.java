package shop;

import io.dibs.Availability;
import io.dibs.Dibs;
import io.dibs.Win;
import java.time.Instant;
import java.util.List;
import org.springframework.security.core.annotation.AuthenticationPrincipal;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

@RestController
record LunchController(Dibs dibs) {
    record Page(boolean showsButton, long left, Instant nextOpening, List<String> todaysCodes) {}

    @GetMapping("/coupons/lunch")
    Page show(@AuthenticationPrincipal LoginMember member) {
        Availability now = dibs.availability("lunch", member.id());
        return new Page(now.canClaim(), now.remaining(), now.nextOpensAt(), now.wins().stream().map(Win::code).toList());
    }
}
