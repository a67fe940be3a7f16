import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.CampaignsApi;
import org.openapitools.client.api.ClaimsApi;
import org.openapitools.client.api.CouponsApi;
import org.openapitools.client.model.ClaimRequest;
import org.openapitools.client.model.CreateCampaign;
import org.openapitools.client.model.Redeem;
import org.openapitools.client.model.Win;

/** Runs a small event with the generated Java client. */
public class Client {
    public static void main(String[] args) throws ApiException {
        ApiClient dibs = new ApiClient();
        dibs.updateBaseUri(System.getenv("DIBS_URL"));
        dibs.setRequestInterceptor(request -> request.header("Authorization", "Bearer " + System.getenv("DIBS_ADMIN_KEY")));

        new CampaignsApi(dibs).createCampaign(new CreateCampaign().id("java").stock(1), null, null);
        ClaimsApi claims = new ClaimsApi(dibs);
        Win win = claims.claim("java", new ClaimRequest().user("kim"), null).getWin();   // or getWaiting()
        System.out.println(win.getUser() + " has won " + win.getCode());
        System.out.println("state: " + claims.showClaim("java", "kim").getWin().getState());

        CouponsApi coupons = new CouponsApi(dibs);
        coupons.redeem(win.getCode(), new Redeem().by("till 7"), null, null, null, null);
        System.out.println("redeemed by " + coupons.showCoupon(win.getCode(), null, null, null).getRedeemedBy());
        try {
            claims.claim("java", new ClaimRequest().user("lee"), null);
        } catch (ApiException refusal) {
            System.out.println("lee: " + refusal.getCode() + " " + refusal.getResponseBody());
        }
    }
}
