package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Path;
import java.time.Duration;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

class ClockTest {
    private final HttpClient client = HttpClient.newHttpClient();
    private Process dibs;
    private String url;

    @BeforeEach
    void startDibs(@TempDir Path data) throws Exception {
        String program = System.getenv().getOrDefault("DIBS", "dibs");
        dibs = new ProcessBuilder(program, "serve", "--test-clock", "--listen", "127.0.0.1:0", "--data", data.toString())
                .redirectError(ProcessBuilder.Redirect.INHERIT).start();
        url = dibs.inputReader().readLine().replace("dibs is listening on ", "");
    }

    @AfterEach
    void stopDibs() throws Exception {
        dibs.destroy();
        dibs.waitFor();
    }

    @Test
    void an_unpaid_reservation_goes_to_the_next_user() throws Exception {
        post("/campaigns", "{\"id\":\"seat\",\"stock\":1,\"hold_seconds\":600,\"waitlist\":10}", 201);
        post("/campaigns/seat/claims", "{\"user\":\"kim\"}", 201);
        post("/campaigns/seat/claims", "{\"user\":\"lee\"}", 202);

        advance(Duration.ofMinutes(11));

        assertEquals("expired", post("/campaigns/seat/claims/kim/confirm", "{}", 409).get("verdict").asString());
        post("/campaigns/seat/claims/lee/confirm", "{}", 200);
    }

    @Test
    void a_coupon_ends_after_30_days() throws Exception {
        post("/campaigns", "{\"id\":\"summer\",\"stock\":1,\"valid_days\":30}", 201);
        String code = post("/campaigns/summer/claims", "{\"user\":\"kim\"}", 201).get("code").asString();

        advance(Duration.ofDays(30));

        post("/coupons/" + code + "/redeem", "{\"by\":\"web\"}", 410);
    }

    private void advance(Duration time) throws Exception {
        post("/clock/advance", "{\"seconds\":" + time.toSeconds() + "}", 200);
    }

    private JsonNode post(String path, String body, int status) throws Exception {
        HttpRequest request = HttpRequest.newBuilder(URI.create(url + "/v1" + path))
                .POST(HttpRequest.BodyPublishers.ofString(body)).build();
        HttpResponse<String> response = client.send(request, HttpResponse.BodyHandlers.ofString());
        assertEquals(status, response.statusCode(), response.body());
        return JsonMapper.shared().readTree(response.body());
    }
}
