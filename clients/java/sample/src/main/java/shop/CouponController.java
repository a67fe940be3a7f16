package shop;

import io.dibs.ClaimResult;
import io.dibs.Dibs;
import io.dibs.OutcomeUnknownException;
import io.dibs.UnavailableException;
import org.springframework.http.HttpStatus;
import org.springframework.security.core.annotation.AuthenticationPrincipal;
import org.springframework.web.bind.annotation.ExceptionHandler;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.ResponseStatus;
import org.springframework.web.bind.annotation.RestController;

@RestController
class CouponController {
    private final Dibs dibs;

    CouponController(Dibs dibs) {
        this.dibs = dibs;
    }

    @PostMapping("/coupons/welcome")
    String claim(@AuthenticationPrincipal LoginMember member) {
        ClaimResult result = dibs.claim("welcome", member.id());
        if (result instanceof ClaimResult.Rejected rejected) {
            return rejected.reason().name();
        }
        if (result instanceof ClaimResult.AlreadyWon) {
            return "ALREADY_WON";
        }
        return result instanceof ClaimResult.Won ? "WON" : "WAITING";
    }

    @ExceptionHandler({OutcomeUnknownException.class, UnavailableException.class})
    @ResponseStatus(HttpStatus.SERVICE_UNAVAILABLE)
    String askToRetry() {
        return "TRY_AGAIN";
    }
}
