import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.stream.LongStream;
import org.apache.kafka.common.serialization.LongSerializer;
import org.springframework.kafka.config.TopicBuilder;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaAdmin;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.support.SendResult;
import org.springframework.kafka.support.serializer.JacksonJsonSerializer;
import org.springframework.messaging.support.MessageBuilder;
import org.springframework.util.FileSystemUtils;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/** A Spring producer sends a rush for two coupons to one topic. Each coupon must go to its first members. Usage: Rush DIBS */
public class Rush {
    record CouponRequest(long couponId, long memberId) {}

    static final int REQUESTS = 10_000;
    static final Map<Long, Integer> STOCK = Map.of(1L, 100, 2L, 700);
    static final Map<String, String> FILTERS = Map.of("field", "field:couponId=", "header", "header:coupon=", "key", "key=");
    static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    static final JsonMapper JSON = new JsonMapper();
    static String campaigns;

    public static void main(String[] args) throws Exception {
        Path data = Files.createTempDirectory("dibs-intake");
        Process dibs = new ProcessBuilder(args[0], "serve", "--data", data.toString(), "--listen", "127.0.0.1:0", "--kafka-listen", "127.0.0.1:0")
            .redirectError(ProcessBuilder.Redirect.INHERIT).start();
        try {
            campaigns = dibs.inputReader().readLine().replaceAll(".* ", "") + "/v1/campaigns";
            Map<String, Object> config = Map.of("bootstrap.servers", dibs.inputReader().readLine().replaceAll(".*//", ""));
            var factory = new DefaultKafkaProducerFactory<>(config, new LongSerializer(), new JacksonJsonSerializer<CouponRequest>());
            for (var filter : FILTERS.entrySet()) {
                new KafkaAdmin(config).createOrModifyTopics(TopicBuilder.name(filter.getKey()).partitions(3).build());
                run(new KafkaTemplate<>(factory), filter.getKey(), filter.getValue());
            }
            factory.destroy();
            System.out.println(FILTERS.size() + " passed, 0 failed");
        } finally {
            dibs.destroy();
            dibs.waitFor();
            FileSystemUtils.deleteRecursively(data);
        }
    }

    static void run(KafkaTemplate<Long, CouponRequest> template, String topic, String filter) throws Exception {
        for (long coupon : STOCK.keySet()) {
            String definition = JSON.writeValueAsString(Map.of("id", topic + coupon, "stock", STOCK.get(coupon),
                "intake_topic", topic, "intake_filter", filter + coupon, "intake_user_field", "memberId"));
            call(HttpRequest.newBuilder(URI.create(campaigns)).POST(HttpRequest.BodyPublishers.ofString(definition)));
        }
        // Each member sends two requests. Some ask for both coupons, and the others ask twice for one.
        var sending = LongStream.range(0, REQUESTS).parallel()
            .mapToObj(n -> new CouponRequest(n % 5 < 2 ? 1 : 2, n / 2))
            .map(request -> template.send(MessageBuilder.withPayload(request).setHeader("kafka_topic", topic)
                .setHeader("kafka_messageKey", request.couponId()).setHeader("coupon", request.couponId()).build()))
            .toList();
        // The key puts the requests for one coupon into one partition.
        List<CouponRequest> arrived = sending.stream().map(CompletableFuture::join)
            .sorted(Comparator.comparingLong(sent -> sent.getRecordMetadata().offset()))
            .map(SendResult::getProducerRecord).map(sent -> sent.value()).toList();
        for (long coupon : STOCK.keySet()) {
            List<String> members = arrived.stream().filter(request -> request.couponId() == coupon)
                .map(request -> Long.toString(request.memberId())).toList();
            JsonNode intake = awaitIssued(topic + coupon).get("intake");
            expect(List.of(members.size(), REQUESTS - members.size(), 0),
                List.of(intake.get("accepted").asInt(), intake.get("skipped").asInt(), intake.get("dead_lettered").asInt()));
            expect(members.stream().distinct().limit(STOCK.get(coupon)).toList(),
                get(topic + coupon + "/coupons?limit=1000").findValuesAsString("user"));
        }
    }

    /** Polls until the topic is read and all wins are in the ledger. interop/run limits the time. */
    static JsonNode awaitIssued(String id) throws IOException, InterruptedException {
        while (true) {
            JsonNode campaign = get(id);
            if (campaign.at("/intake/lag").asInt(1) == 0 && campaign.get("issued").equals(campaign.get("won"))) return campaign;
            Thread.sleep(50);
        }
    }

    static JsonNode get(String path) throws IOException, InterruptedException {
        return call(HttpRequest.newBuilder(URI.create(campaigns + "/" + path)));
    }

    static JsonNode call(HttpRequest.Builder request) throws IOException, InterruptedException {
        var response = HTTP.send(request.build(), HttpResponse.BodyHandlers.ofString());
        if (response.statusCode() >= 300) throw new AssertionError(response.body());
        return JSON.readTree(response.body());
    }

    static void expect(Object expected, Object found) {
        if (!expected.equals(found)) throw new AssertionError("expected " + expected + ", found " + found);
    }
}
