package shop.dibs;

import java.net.http.HttpClient;
import java.time.Duration;
import java.util.Map;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.http.client.JdkClientHttpRequestFactory;
import org.springframework.kafka.listener.CommonErrorHandler;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.kafka.support.converter.RecordMessageConverter;
import org.springframework.kafka.support.converter.StringJacksonJsonMessageConverter;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.util.backoff.FixedBackOff;
import org.springframework.web.client.RestClient;

@Configuration
@EnableScheduling
@EnableConfigurationProperties(DibsConfig.Settings.class)
class DibsConfig {
    /** {@code campaigns} has the campaign of each coupon policy that is redeemed through Dibs. */
    @ConfigurationProperties("dibs")
    record Settings(String url, String key, @DefaultValue Map<Long, String> campaigns) {}

    @Bean
    RestClient dibsClient(Settings settings) {
        var requests = new JdkClientHttpRequestFactory(HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build());
        requests.setReadTimeout(Duration.ofSeconds(5));
        return RestClient.builder().requestFactory(requests).baseUrl(settings.url() + "/v1")
                .defaultHeaders(headers -> headers.setBearerAuth(settings.key())).build();
    }

    @Bean
    RecordMessageConverter jsonEvents() {
        return new StringJacksonJsonMessageConverter();
    }

    /** Retries until the database is back. By default, Spring skips an event after ten attempts without a pause. */
    @Bean
    CommonErrorHandler retryEvents() {
        return new DefaultErrorHandler(new FixedBackOff(1000, FixedBackOff.UNLIMITED_ATTEMPTS));
    }
}
