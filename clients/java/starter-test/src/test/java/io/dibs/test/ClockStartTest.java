package io.dibs.test;

import static org.assertj.core.api.Assertions.assertThat;

import io.dibs.spring.DibsAutoConfiguration;
import java.time.Duration;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;

@SpringBootTest(classes = DibsAutoConfiguration.class)
@AutoConfigureDibs(clockStart = "2024-05-01T09:00:00+09:00")
class ClockStartTest {
    @Autowired
    DibsTestServer server;

    @Test
    void a_reset_returns_to_the_start_of_the_clock() {
        server.advance(Duration.ofDays(30));
        assertThat(server.now().toString()).startsWith("2024-05-31");
        server.reset();
        assertThat(server.now().toString()).startsWith("2024-05-01");
    }
}
