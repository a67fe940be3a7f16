package shop;

import io.dibs.WebhookVerifier;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Profile;
import org.springframework.security.config.annotation.web.builders.HttpSecurity;
import org.springframework.security.web.SecurityFilterChain;

/** The provider and Dibs have neither a login nor a CSRF token. Their signatures protect the webhooks. */
@Profile("payments")
@Configuration
class PaymentSecurity {
    @Bean
    SecurityFilterChain security(HttpSecurity http) {
        return http.csrf(csrf -> csrf.ignoringRequestMatchers("/payments/notices", "/dibs/events"))
                .authorizeHttpRequests(paths -> paths.requestMatchers("/payments/notices", "/dibs/events", "/error").permitAll()
                        .anyRequest().authenticated())
                .build();
    }

    @Bean
    WebhookVerifier verifier(@Value("${shop.dibs-webhook-secret}") String secret) {
        return new WebhookVerifier(secret);
    }
}
