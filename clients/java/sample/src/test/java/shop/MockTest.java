package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.mockito.Mockito.mock;
import static org.mockito.Mockito.when;

import io.dibs.ClaimResult;
import io.dibs.Dibs;
import io.dibs.UnavailableException;
import io.dibs.Win;
import java.io.IOException;
import org.junit.jupiter.api.Test;

class MockTest {
    private final Dibs dibs = mock(Dibs.class);

    @Test
    void a_mock_returns_results_and_throws_failures() {
        when(dibs.claim("welcome", 1)).thenReturn(new ClaimResult.Won(Win.of("welcome", "1", 1, "CODE")));
        when(dibs.claim("welcome", 2)).thenThrow(new UnavailableException(new IOException("down")));

        CouponController controller = new CouponController(dibs);
        assertThat(controller.claim(new LoginMember(1))).isEqualTo("WON");
        assertThatThrownBy(() -> controller.claim(new LoginMember(2))).isInstanceOf(UnavailableException.class);
    }
}
