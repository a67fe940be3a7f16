package bench;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.Profile;
import org.springframework.data.redis.core.StringRedisTemplate;
import org.springframework.data.redis.core.script.RedisScript;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.stereotype.Component;

/**
 * The stack of the tutorials: SADD, INCR, and a send that nobody awaits. With {@code --lua=true}, one script makes both calls.
 * With {@code --await-kafka=true}, a winner waits until Kafka has acknowledged the win.
 */
@Component
@Profile("redis")
class RedisBackend implements Backend {
    private static final RedisScript<Long> COUNT = RedisScript.of(
            "if redis.call('SADD', KEYS[1], ARGV[1]) == 0 then return 0 end return redis.call('INCR', KEYS[2])", Long.class);

    private final StringRedisTemplate redis;
    private final KafkaTemplate<String, String> kafka;
    private final JdbcTemplate database;
    private final boolean hasScript;
    private final boolean awaitsKafka;

    RedisBackend(StringRedisTemplate redis, KafkaTemplate<String, String> kafka, JdbcTemplate database,
            @Value("${lua}") boolean hasScript, @Value("${await-kafka}") boolean awaitsKafka) {
        this.redis = redis;
        this.kafka = kafka;
        this.database = database;
        this.hasScript = hasScript;
        this.awaitsKafka = awaitsKafka;
        database.execute("CREATE TABLE IF NOT EXISTS public.coupons (campaign_id text, user_id text)");
    }

    @Override
    public Result claim(String campaign, String user) {
        long count = count(campaign, user);
        if (count == 0) {
            return Result.ALREADY_APPLIED;
        }
        if (count > STOCK) {
            return Result.SOLD_OUT;
        }
        CompletableFuture<?> sent = kafka.sendDefault(campaign, user);
        if (awaitsKafka) {
            sent.join();
        }
        return Result.WON;
    }

    /** Returns the user's place, or 0 for a repeated claim. */
    private long count(String campaign, String user) {
        if (hasScript) {
            return redis.execute(COUNT, List.of("applied:" + campaign, "count:" + campaign), user);
        }
        return redis.opsForSet().add("applied:" + campaign, user) == 0 ? 0 : redis.opsForValue().increment("count:" + campaign);
    }

    @KafkaListener(topics = "${spring.kafka.template.default-topic}", groupId = "${spring.kafka.template.default-topic}")
    void save(List<ConsumerRecord<String, String>> wins) {
        database.batchUpdate("INSERT INTO public.coupons VALUES (?, ?)", wins.stream()
                .map(win -> new Object[] {win.key(), win.value()}).toList());
    }
}
