package shop.dibs;

import jakarta.servlet.http.HttpServletRequest;
import java.util.Map;
import org.springframework.http.HttpStatus;
import org.springframework.http.ResponseEntity;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestClient;
import org.springframework.web.client.RestClientException;
import org.springframework.web.server.ResponseStatusException;
import shop.Login;

/** Claims for members who have a session. Those with a JWT call Dibs directly. */
@RestController
class ClaimController {
    private final RestClient dibs;
    private final Login login;

    ClaimController(RestClient dibsClient, Login login) {
        this.dibs = dibsClient;
        this.login = login;
    }

    @PostMapping("/events/{campaign}/claims")
    ResponseEntity<byte[]> claim(@PathVariable String campaign, HttpServletRequest request) {
        try {
            return dibs.post().uri("/campaigns/{campaign}/claims", campaign).body(Map.of("user", login.memberId(request)))
                    .exchange((sent, answer) -> ResponseEntity.status(answer.getStatusCode())
                            .contentType(answer.getHeaders().getContentType()).body(answer.getBody().readAllBytes()));
        } catch (RestClientException lost) {
            throw new ResponseStatusException(HttpStatus.SERVICE_UNAVAILABLE, "Press again. Your claim counts once.", lost);
        }
    }
}
