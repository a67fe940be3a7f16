package shop;

import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Profile;
import org.springframework.security.config.annotation.web.builders.HttpSecurity;
import org.springframework.security.web.SecurityFilterChain;

/** The provider has neither a login nor a CSRF token. Its signature protects the webhook. */
@Profile("payments")
@Configuration
class PaymentSecurity {
    @Bean
    SecurityFilterChain security(HttpSecurity http) {
        return http.csrf(csrf -> csrf.ignoringRequestMatchers("/payments/notices"))
                .authorizeHttpRequests(paths -> paths.requestMatchers("/payments/notices", "/error").permitAll()
                        .anyRequest().authenticated())
                .build();
    }
}
