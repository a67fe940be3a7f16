package io.dibs.test;

import static org.assertj.core.api.Assertions.assertThat;

import io.dibs.Campaign;
import io.dibs.Dibs;
import io.dibs.spring.DibsAutoConfiguration;
import java.util.List;
import java.util.Objects;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.springframework.boot.LazyInitializationBeanFactoryPostProcessor;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.flyway.autoconfigure.FlywayAutoConfiguration;
import org.springframework.boot.flyway.autoconfigure.FlywayMigrationStrategy;
import org.springframework.boot.jdbc.autoconfigure.DataSourceAutoConfiguration;
import org.springframework.boot.jdbc.autoconfigure.DataSourceInitializationAutoConfiguration;
import org.springframework.boot.test.context.assertj.AssertableApplicationContext;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

/** Starts a shop on a new database. Its migration creates the coupon table with one row. */
class MigrationTest {
    private enum Place {
        MARIADB, POSTGRES, POSTGRES_SCHEMA
    }

    @AutoConfigureDibs(couponTable = "file:../sample/table.toml")
    private static final class WithCouponTable {}

    @AutoConfigureDibs
    private static final class WithoutCouponTable {}

    private String url;

    @ParameterizedTest
    @EnumSource
    void flyway_migrates_a_new_database_and_the_next_run_accepts_it(Place place) {
        createDatabase(place);
        shop(WithCouponTable.class).run(context -> assertCouponIsWritten(context, 17));
        shop(WithCouponTable.class).run(context -> assertCouponIsWritten(context, 18));
    }

    @ParameterizedTest
    @EnumSource
    void flyway_migrates_a_new_database_without_a_mapping(Place place) {
        createDatabase(place);
        for (int run = 0; run < 2; run++) {
            shop(WithoutCouponTable.class).run(context -> {
                context.getBean(Dibs.class).apply(Campaign.of("welcome", 1));
                assertThat(countRows(1)).isOne();
            });
        }
    }

    @Test
    void flyway_runs_first_with_lazy_initialisation() {
        createDatabase(Place.MARIADB);
        shop(WithCouponTable.class)
                .withInitializer(context -> context.addBeanFactoryPostProcessor(new LazyInitializationBeanFactoryPostProcessor()))
                .run(context -> assertCouponIsWritten(context, 17));
    }

    @Test
    void the_rows_of_a_script_do_not_look_real() {
        createDatabase(Place.MARIADB);
        shop(WithCouponTable.class)
                .withPropertyValues("spring.flyway.enabled=false", "spring.sql.init.mode=always",
                        "spring.sql.init.schema-locations=classpath:db/migration/V1__create_coupons.sql")
                .run(context -> assertCouponIsWritten(context, 17));
    }

    @Test
    void runs_that_fail_before_or_after_the_migration_leave_a_usable_database() {
        createDatabase(Place.MARIADB);
        shop(WithCouponTable.class).withBean(FlywayMigrationStrategy.class, () -> flyway -> {
            throw new IllegalStateException("before the migration");
        }).run(context -> assertThat(context).getFailure().hasRootCauseMessage("before the migration"));
        shop(WithCouponTable.class).withBean(FlywayMigrationStrategy.class, () -> flyway -> {
            flyway.migrate();
            throw new IllegalStateException("after the migration");
        }).run(context -> assertThat(context).getFailure().hasRootCauseMessage("after the migration"));

        shop(WithCouponTable.class).run(context -> assertCouponIsWritten(context, 17));
    }

    @Test
    void real_coupons_beside_an_empty_schema_stop_the_migration() {
        createDatabase(Place.POSTGRES);
        connect(url).execute("CREATE SCHEMA shop; CREATE TABLE public.member_coupon AS SELECT 1 AS policy_id");

        shop(WithCouponTable.class).withPropertyValues("spring.datasource.url=" + url + "&currentSchema=shop")
                .run(context -> assertThat(context).getFailure().hasStackTraceContaining("they may be real"));

        assertThat(countRows(1)).isOne();
        assertThat(connect(url).queryForList("SELECT tablename FROM pg_tables WHERE schemaname = 'shop'")).isEmpty();
    }

    private void createDatabase(Place place) {
        String variable = place == Place.MARIADB ? "MARIADB_URL" : "POSTGRES_URL";
        String administrator = place == Place.MARIADB ? "root" : "postgres";
        String server = Objects.requireNonNull(System.getenv(variable), "Run clients/java/check");
        String name = "shop_" + UUID.randomUUID().toString().replace("-", "");
        connect(server.replace("user=dibs", "user=" + administrator)).execute("CREATE DATABASE " + name);

        url = server.replace("/dibs?user=dibs", "/" + name + "?user=" + administrator);
        if (place == Place.POSTGRES_SCHEMA) {
            connect(url).execute("CREATE SCHEMA shop; CREATE TABLE public.unrelated (id int)");
            url += "&currentSchema=shop";
        }
    }

    private ApplicationContextRunner shop(Class<?> test) {
        var customizer = new DibsContextCustomizerFactory().createContextCustomizer(test, List.of());
        return new ApplicationContextRunner()
                .withInitializer(context -> customizer.customizeContext(context, null))
                .withConfiguration(AutoConfigurations.of(DibsAutoConfiguration.class, DataSourceAutoConfiguration.class,
                        FlywayAutoConfiguration.class, DataSourceInitializationAutoConfiguration.class))
                .withPropertyValues("spring.datasource.url=" + url);
    }

    private void assertCouponIsWritten(AssertableApplicationContext context, int policy) {
        Dibs dibs = context.getBean(Dibs.class);
        dibs.apply(Campaign.of("welcome", 1).data("policy_id", policy));
        dibs.claim("welcome", 4711);
        context.getBean(DibsTestServer.class).settle();

        assertThat(countRows(policy)).isOne();
        assertThat(countRows(1)).as("the row of the migration").isOne();
    }

    private Integer countRows(int policy) {
        return connect(url).queryForObject("SELECT count(*) FROM member_coupon WHERE policy_id = ?", Integer.class, policy);
    }

    private static JdbcTemplate connect(String url) {
        return new JdbcTemplate(new DriverManagerDataSource(url));
    }
}
