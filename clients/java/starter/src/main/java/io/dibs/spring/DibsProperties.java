package io.dibs.spring;

import java.time.Duration;
import java.util.List;
import org.jspecify.annotations.Nullable;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;

/**
 * The properties of the client.
 *
 * @param url URLs of the nodes, or of their load balancer.
 * @param key API key with the role "backend".
 * @param operatorKey API key with the role "operator", which creates and restocks campaigns.
 * @param timeout Time limit of a call with all its retries.
 * @param maxWaitingClaims Maximum number of claims that wait to be sent, in all campaigns together.
 */
@ConfigurationProperties("dibs")
public record DibsProperties(
        @DefaultValue("http://127.0.0.1:8080") List<String> url,
        @Nullable String key,
        @Nullable String operatorKey,
        @DefaultValue("10s") Duration timeout,
        @DefaultValue("10000") int maxWaitingClaims) {
    /** Leaves out the keys. */
    @Override
    public String toString() {
        return "DibsProperties" + url;
    }
}
