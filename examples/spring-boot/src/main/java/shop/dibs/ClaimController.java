package shop.dibs;

import io.dibs.ClaimResult;
import io.dibs.Dibs;
import io.dibs.OutcomeUnknownException;
import io.dibs.UnavailableException;
import jakarta.servlet.http.HttpServletRequest;
import org.springframework.http.HttpStatus;
import org.springframework.http.ProblemDetail;
import org.springframework.http.ResponseEntity;
import org.springframework.web.bind.annotation.ExceptionHandler;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;
import shop.Login;

/** Claims for members who have a session. Those with a JWT call Dibs directly. */
@RestController
class ClaimController {
    private final Dibs dibs;
    private final Login login;

    ClaimController(Dibs dibs, Login login) {
        this.dibs = dibs;
        this.login = login;
    }

    @PostMapping("/events/summer/claims")
    ResponseEntity<Object> claim(HttpServletRequest request) {
        return switch (dibs.claim("summer", login.memberId(request))) {
            case ClaimResult.Won(var win) -> ResponseEntity.status(HttpStatus.CREATED).body(win);
            case ClaimResult.AlreadyWon(var win) -> ResponseEntity.ok(win);
            case ClaimResult.Rejected rejected -> ResponseEntity.status(HttpStatus.CONFLICT).body(rejected);
            case ClaimResult waiting -> ResponseEntity.accepted().body(waiting);
        };
    }

    @ExceptionHandler({OutcomeUnknownException.class, UnavailableException.class})
    ProblemDetail askToRetry() {
        return ProblemDetail.forStatusAndDetail(HttpStatus.SERVICE_UNAVAILABLE, "Press again. Your claim counts once.");
    }
}
