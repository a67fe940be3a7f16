import org.openapitools.client.ApiClient;
import org.openapitools.client.api.BackendApi;
import org.openapitools.client.model.CancelledClaim;
import org.openapitools.client.model.ClaimOfUser;
import org.openapitools.client.model.ClaimRequest;
import org.openapitools.client.model.Confirm;
import org.openapitools.client.model.Redeem;
import org.openapitools.client.model.Unredeem;
import org.openapitools.client.model.WhichWin;
import org.openapitools.client.model.Win;
import org.springframework.web.client.RestClientResponseException;

/** Sells a seat and refunds it, with the generated Spring client. */
public class Client {
    public static void main(String[] args) {
        ApiClient client = new ApiClient().setBasePath(System.getenv("DIBS_URL"))
                .addDefaultHeader("Authorization", "Bearer " + System.getenv("DIBS_ADMIN_KEY"));
        BackendApi dibs = new BackendApi(client);

        ClaimOfUser reservation = dibs.claim("spring", new ClaimRequest().user("kim"), null);
        Win win = dibs.confirm("spring", "kim", null, new Confirm().rank(reservation.getRank()).order("PAY-77"));
        System.out.println(win.getUser() + " has won " + win.getCode());
        try {
            dibs.claim("spring", new ClaimRequest().user("lee"), null);
        } catch (RestClientResponseException refusal) {
            System.out.println("lee: " + refusal.getStatusCode().value() + " " + refusal.getResponseBodyAsString());
        }

        Win used = dibs.redeem(win.getCode(), new Redeem().by("till 7").order("1001"), null, null, null, null);
        System.out.println("redeemed by " + used.getRedeemedBy() + " for order " + used.getOrder());
        dibs.unredeem(win.getCode(), null, null, null, null, new Unredeem().order("1001"));

        CancelledClaim cancelled = dibs.cancel("spring", "kim", null, new WhichWin().order("PAY-77"));
        System.out.println("refund " + cancelled.getConfirmingOrder());
    }
}
