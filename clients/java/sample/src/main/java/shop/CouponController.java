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
        return switch (dibs.claim("welcome", member.id())) {
            case ClaimResult.Won _ -> "WON";
            case ClaimResult.AlreadyWon _ -> "ALREADY_WON";
            case ClaimResult.Rejected rejected -> rejected.reason().name();
            case ClaimResult.Reserved _, ClaimResult.Queued _, ClaimResult.Waitlisted _, ClaimResult.Unrecognized _ -> "WAITING";
        };
    }

    @ExceptionHandler({OutcomeUnknownException.class, UnavailableException.class})
    @ResponseStatus(HttpStatus.SERVICE_UNAVAILABLE)
    String askToRetry() {
        return "TRY_AGAIN";
    }
}
