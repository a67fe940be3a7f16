import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.BooleanSupplier;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;
import org.springframework.context.annotation.*;
import org.springframework.context.support.PropertySourcesPlaceholderConfigurer;
import org.springframework.kafka.annotation.*;
import org.springframework.kafka.config.*;
import org.springframework.kafka.core.*;
import org.springframework.kafka.listener.*;
import org.springframework.kafka.support.KafkaHeaders;
import org.springframework.kafka.transaction.KafkaTransactionManager;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.scheduling.TaskScheduler;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;
import org.springframework.util.backoff.FixedBackOff;

/** Tests Spring for Apache Kafka: listeners, error handlers, retry topics, transactions. Usage: java -cp JARS Suite.java BOOTSTRAP */
public class Suite {
    interface Check { void run() throws Exception; }

    static String bootstrap, prefix = "spring-" + UUID.randomUUID().toString().substring(0, 8);
    static int passed, failed;

    static void check(String name, Check check) {
        try {
            check.run();
            passed++;
        } catch (Throwable e) {
            failed++;
            System.out.println("FAILED " + name);
            e.printStackTrace(System.out);
        }
    }

    static void expect(boolean condition, Object... seen) {
        if (!condition) throw new AssertionError(Arrays.toString(seen));
    }

    static void until(BooleanSupplier condition, Object seen) throws Exception {
        for (long end = System.currentTimeMillis() + 40_000; !condition.getAsBoolean(); Thread.sleep(50)) {
            expect(System.currentTimeMillis() < end, "it took too long", seen);
        }
    }

    static Map<String, Object> config(Object... pairs) {
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", bootstrap));
        for (int i = 0; i < pairs.length; i += 2) config.put((String) pairs[i], pairs[i + 1]);
        return config;
    }

    static final Queue<String> plain = new ConcurrentLinkedQueue<>(), modern = new ConcurrentLinkedQueue<>(),
        failing = new ConcurrentLinkedQueue<>(), dead = new ConcurrentLinkedQueue<>(), retried = new ConcurrentLinkedQueue<>(),
        given = new ConcurrentLinkedQueue<>(), copied = new ConcurrentLinkedQueue<>(), paid = new ConcurrentLinkedQueue<>();
    static volatile boolean bankAnswers;
    static final Queue<Integer> batches = new ConcurrentLinkedQueue<>();

    @Configuration(proxyBeanMethods = false)
    @EnableKafka
    @EnableKafkaRetryTopic
    static class Config {
        @Bean static PropertySourcesPlaceholderConfigurer placeholders() { return new PropertySourcesPlaceholderConfigurer(); }
        @Bean KafkaAdmin admin() { return new KafkaAdmin(config()); }
        @Bean KafkaAdmin.NewTopics topics() {
            var names = List.of("plain", "modern", "batch", "failing", "retry", "payments", "from", "to");
            return new KafkaAdmin.NewTopics(names.stream()
                .map(n -> TopicBuilder.name(prefix + "-" + n).partitions(2).replicas(1).build()).toArray(NewTopic[]::new));
        }
        @Bean TaskScheduler scheduler() { return new ThreadPoolTaskScheduler(); }
        @Bean ProducerFactory<String, String> producers() {
            return new DefaultKafkaProducerFactory<>(config(), new StringSerializer(), new StringSerializer());
        }
        @Bean ConsumerFactory<String, String> consumers() {
            var config = config("auto.offset.reset", "earliest", "session.timeout.ms", "6000", "heartbeat.interval.ms", "500");
            return new DefaultKafkaConsumerFactory<>(config, new StringDeserializer(), new StringDeserializer());
        }
        @Bean KafkaTemplate<String, String> kafkaTemplate(ProducerFactory<String, String> producers) {
            return new KafkaTemplate<>(producers);
        }
        @Bean ConcurrentKafkaListenerContainerFactory<String, String> kafkaListenerContainerFactory(
                ConsumerFactory<String, String> consumers, KafkaTemplate<String, String> template) {
            var factory = new ConcurrentKafkaListenerContainerFactory<String, String>();
            factory.setConsumerFactory(consumers);
            factory.setCommonErrorHandler(
                new DefaultErrorHandler(new DeadLetterPublishingRecoverer(template), new FixedBackOff(10, 2)));
            return factory;
        }
        @Bean ConcurrentKafkaListenerContainerFactory<String, String> batched(ConsumerFactory<String, String> consumers) {
            var factory = new ConcurrentKafkaListenerContainerFactory<String, String>();
            factory.setConsumerFactory(consumers);
            factory.setBatchListener(true);
            return factory;
        }
        @Bean ConcurrentKafkaListenerContainerFactory<String, String> modernFactory() {
            var factory = new ConcurrentKafkaListenerContainerFactory<String, String>();
            factory.setConsumerFactory(new DefaultKafkaConsumerFactory<>(
                config("auto.offset.reset", "earliest", "group.protocol", "consumer"), new StringDeserializer(),
                new StringDeserializer()));
            factory.setConcurrency(2);
            return factory;
        }
        @Bean Listeners listeners() { return new Listeners(); }
    }

    static class Listeners {
        @KafkaListener(topics = "${prefix}-plain", groupId = "${prefix}-plain", concurrency = "2")
        void plain(String value) { plain.add(value); }

        @KafkaListener(topics = "${prefix}-modern", groupId = "${prefix}-modern", containerFactory = "modernFactory")
        void modern(String value) { modern.add(value); }

        @KafkaListener(topics = "${prefix}-batch", groupId = "${prefix}-batch", containerFactory = "batched")
        void batch(List<String> values) { batches.add(values.size()); }

        @KafkaListener(topics = "${prefix}-failing", groupId = "${prefix}-failing")
        void failing(String value) {
            failing.add(value);
            if (value.startsWith("poison")) throw new IllegalStateException("it is " + value);
        }

        @KafkaListener(topics = "${prefix}-failing-dlt", groupId = "${prefix}-dead")
        void dead(String value, @Header(KafkaHeaders.DLT_ORIGINAL_TOPIC) byte[] topic) {
            dead.add(value + " of " + new String(topic));
        }

        @KafkaListener(topics = "${prefix}-payments", groupId = "${prefix}-payments")
        void pay(String value) {
            if (!bankAnswers) throw new IllegalStateException("no answer for " + value);
            paid.add(value);
        }

        @RetryableTopic(attempts = "3", backOff = @BackOff(delay = 100), kafkaTemplate = "kafkaTemplate")
        @KafkaListener(topics = "${prefix}-retry", groupId = "${prefix}-retry")
        void retry(String value, @Header(KafkaHeaders.RECEIVED_TOPIC) String topic) {
            retried.add(topic.substring(prefix.length()) + " " + value);
            if (value.startsWith("poison")) throw new IllegalStateException("it is " + value);
        }

        @DltHandler
        void given(String value) { given.add(value); }
    }

    public static void main(String[] args) throws Exception {
        bootstrap = args.length > 0 ? args[0] : "127.0.0.1:9092";
        System.setProperty("prefix", prefix);
        try (var context = new AnnotationConfigApplicationContext(Config.class)) {
            @SuppressWarnings("unchecked") KafkaTemplate<String, String> template = context.getBean(KafkaTemplate.class);
            listeners(template);
            failures(template);
        }
        transactions();
        System.out.println(passed + " passed, " + failed + " failed");
        System.exit(failed == 0 ? 0 : 1);
    }

    static void send(KafkaTemplate<String, String> template, String topic, int count) throws Exception {
        for (int i = 0; i < count; i++) template.send(prefix + "-" + topic, "k" + i, "v" + i).get(20, TimeUnit.SECONDS);
    }

    static void listeners(KafkaTemplate<String, String> template) {
        check("a listener with two threads", () -> {
            send(template, "plain", 50);
            until(() -> plain.size() == 50, plain);
            expect(new HashSet<>(plain).size() == 50, plain);
        });
        check("a listener with the new group protocol", () -> {
            send(template, "modern", 50);
            until(() -> modern.size() == 50, modern);
        });
        check("a listener of batches", () -> {
            send(template, "batch", 50);
            until(() -> batches.stream().mapToInt(n -> n).sum() == 50, batches);
        });
        check("listeners commit processed offsets", () -> {
            try (var admin = Admin.create(config())) {
                until(() -> {
                    try {
                        var offsets = admin.listConsumerGroupOffsets(prefix + "-plain").partitionsToOffsetAndMetadata().get();
                        return offsets.values().stream().mapToLong(OffsetAndMetadata::offset).sum() == 50;
                    } catch (Exception e) {
                        throw new RuntimeException(e);
                    }
                }, "offsets");
            }
        });
    }

    static void failures(KafkaTemplate<String, String> template) {
        check("a failing record is processed three times, then goes to the dead-letter topic", () -> {
            template.send(prefix + "-failing", "k", "poison").get();
            template.send(prefix + "-failing", "k", "after").get();
            until(() -> dead.size() == 1 && failing.contains("after"), List.of(failing, dead));
            expect(failing.stream().filter("poison"::equals).count() == 3, failing);
            expect(dead.peek().equals("poison of " + prefix + "-failing"), dead);
        });
        check("dibs dead-letter replays the records of a listener that failed, in order", () -> {
            for (int i = 0; i < 6; i++) template.send(prefix + "-payments", "k" + i % 2, "v" + i).get();
            until(() -> deadLetters("list").contains("\"count\":6"), "dead letters");
            expect(deadLetters("list").contains("\"cause\":\"java.lang.IllegalStateException\""), deadLetters("list"));
            bankAnswers = true;
            expect(deadLetters("replay").contains("\"executed\":false") && paid.isEmpty(), paid);
            String replayed = deadLetters("replay", "--execute");
            expect(replayed.contains("\"replayed\":6"), replayed);
            until(() -> paid.size() == 6, paid);
            expect(paid.stream().filter(v -> "v0v2v4".contains(v)).toList().equals(List.of("v0", "v2", "v4")), paid);
            expect(deadLetters("list").equals("[]"), deadLetters("list"));
        });
        check("retry topics", () -> {
            template.send(prefix + "-retry", "k", "poison").get();
            template.send(prefix + "-retry", "k", "good").get();
            until(() -> given.size() == 1 && retried.contains("-retry good"), List.of(retried, given));
            var tries = retried.stream().filter(r -> r.endsWith("poison")).toList();
            expect(tries.equals(List.of("-retry poison", "-retry-retry poison", "-retry-retry poison")), tries);
        });
    }

    /** Runs `dibs dead-letter` and returns its JSON. */
    static String deadLetters(String command, String... args) {
        var all = new ArrayList<>(List.of(System.getenv("DIBS"), "dead-letter", command, "--topic", prefix + "-payments",
            "--bootstrap-server", bootstrap, "--json"));
        all.addAll(List.of(args));
        try {
            var process = new ProcessBuilder(all).start();
            return new String(process.getInputStream().readAllBytes()).strip();
        } catch (java.io.IOException e) {
            throw new java.io.UncheckedIOException(e);
        }
    }

    static void transactions() {
        check("a listener commits its output and its offsets in one transaction", () -> {
            var factory = new DefaultKafkaProducerFactory<>(config(), new StringSerializer(), new StringSerializer());
            factory.setTransactionIdPrefix(prefix + "-tx-");
            var template = new KafkaTemplate<>(factory);
            template.executeInTransaction(t -> {
                for (int i = 0; i < 10; i++) t.send(prefix + "-from", "k" + i, "v" + i);
                // Without a flush, the client can send the commit before the records (docs/kafka-compatibility.md).
                t.flush();
                return null;
            });
            var properties = new ContainerProperties(prefix + "-from");
            properties.setGroupId(prefix + "-tx");
            properties.setKafkaAwareTransactionManager(new KafkaTransactionManager<>(factory));
            Set<String> once = ConcurrentHashMap.newKeySet();
            properties.setMessageListener((MessageListener<String, String>) record -> {
                template.send(prefix + "-to", record.key(), record.value());
                // Fails the first attempt, which rolls back its records.
                if (once.add(record.value()) && record.value().equals("v5")) throw new IllegalStateException("once");
            });
            var consumers = new DefaultKafkaConsumerFactory<>(config("auto.offset.reset", "earliest", "isolation.level",
                "read_committed"), new StringDeserializer(), new StringDeserializer());
            var container = new KafkaMessageListenerContainer<>(consumers, properties);
            container.setAfterRollbackProcessor(new DefaultAfterRollbackProcessor<>(new FixedBackOff(10, 5)));
            container.start();
            try (var consumer = consumers.createConsumer(prefix + "-check", "")) {
                consumer.subscribe(List.of(prefix + "-to"));
                for (long end = System.currentTimeMillis() + 30_000; copied.size() < 10 && System.currentTimeMillis() < end;) {
                    consumer.poll(Duration.ofMillis(100)).forEach(r -> copied.add(r.value()));
                }
                consumer.poll(Duration.ofMillis(500)).forEach(r -> copied.add(r.value()));
                expect(copied.size() == 10 && new HashSet<>(copied).size() == 10, copied);
            } finally {
                container.stop();
                factory.destroy();
            }
        });
    }
}
