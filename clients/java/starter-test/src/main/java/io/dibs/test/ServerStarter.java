package io.dibs.test;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import javax.sql.DataSource;
import org.jspecify.annotations.Nullable;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.config.DestructionAwareBeanPostProcessor;
import org.springframework.context.ApplicationListener;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.event.ContextRefreshedEvent;

/** Starts the test server of a context as soon as its database is known. */
final class ServerStarter implements DestructionAwareBeanPostProcessor, ApplicationListener<ContextRefreshedEvent> {
    /** The server checks the table's columns only after it has found no real rows. */
    private static final Pattern TABLE_MISFIT = Pattern.compile("dibs: .*the coupon table .* cannot be written");
    private static final List<String> SERVE = List.of("serve", "--test-clock");
    private static final Map<String, String> ADMIN_KEY = Map.of("DIBS_ADMIN_KEY", DibsTestServer.KEY);

    private final DibsTestServer server = new DibsTestServer(this::prepareStart);
    private final AutoConfigureDibs settings;
    private final ConfigurableApplicationContext context;
    private @Nullable Database database;
    /** The schema that has passed the server's checks, but has lost the mark of a test database with the server's tables. */
    private volatile @Nullable Schema unmarked;

    ServerStarter(AutoConfigureDibs settings, ConfigurableApplicationContext context) {
        this.settings = settings;
        this.context = context;
    }

    DibsTestServer server() {
        return server;
    }

    /** This runs before Hibernate can drop a table with real rows, and before scripts add rows that would look real. */
    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        boolean isWanted = settings.database() && (settings.dataSource().isEmpty() || settings.dataSource().equals(name));
        if (isWanted && database == null && bean instanceof DataSource source) {
            database = Database.of(source, context.getEnvironment());
            Schema schema = new Schema(source);
            boolean wasEmpty = schema.isEmpty();
            try {
                checkDatabase();
            } finally {
                // Flyway rejects a schema that has tables but no history. So an empty schema stays empty until the next start.
                if (wasEmpty && !schema.isEmpty()) {
                    DibsTestServer.stop();
                    schema.dropTables();
                    unmarked = schema;
                }
            }
        }
        return bean;
    }

    /** A context can fail after its scripts have added rows. Those must not look real to the next run. */
    @Override
    public void postProcessBeforeDestruction(Object bean, String name) {
        Schema schema = unmarked;
        if (schema != null && bean == schema.source() && !schema.isEmpty()) {
            markDatabase();
        }
    }

    @Override
    public boolean requiresDestruction(Object bean) {
        return bean instanceof DataSource;
    }

    @Override
    public void onApplicationEvent(ContextRefreshedEvent event) {
        // With lazy initialisation, nothing has asked for the database yet.
        context.getBeansOfType(DataSource.class);
        server.url();
    }

    private void checkDatabase() {
        try {
            server.reset();
        } catch (IllegalStateException failure) {
            if (!TABLE_MISFIT.matcher(failure.getMessage()).find()) {
                throw failure;
            }
            // Hibernate may be about to replace the table of an earlier run. The next start reports a lasting failure.
            LoggerFactory.getLogger(getClass()).debug("Dibs starts again after the schema is created", failure);
        }
    }

    /** A server without a coupon table marks the database as one for tests. Later servers then accept the rows of its scripts. */
    private void markDatabase() {
        DibsTestServer.startAndStop(new ServerSettings(SERVE, ADMIN_KEY, database));
        unmarked = null;
    }

    private ServerSettings prepareStart() {
        if (unmarked != null) {
            markDatabase();
        }
        return describe();
    }

    private ServerSettings describe() {
        Map<String, String> environment = new HashMap<>(ADMIN_KEY);
        List<String> arguments = new ArrayList<>(SERVE);
        if (database == null && !(settings.couponTable() + settings.dataSource()).isEmpty()) {
            throw new IllegalStateException("@AutoConfigureDibs needs the application's DataSource, but has found none so far");
        }
        if (!settings.couponTable().isEmpty()) {
            environment.put("COUPON_TABLE", read(settings.couponTable()));
            arguments.addAll(List.of("--coupon-table", "env:COUPON_TABLE"));
        }
        if (!settings.clockStart().isEmpty()) {
            arguments.addAll(List.of("--test-clock-start", settings.clockStart()));
        }
        arguments.addAll(List.of(settings.flags()));
        return new ServerSettings(arguments, environment, database);
    }

    private String read(String location) {
        try (InputStream file = context.getResource(location).getInputStream()) {
            return new String(file.readAllBytes(), StandardCharsets.UTF_8);
        } catch (IOException missing) {
            throw new UncheckedIOException("Cannot read couponTable = " + location + ". Start it with classpath: or file:", missing);
        }
    }
}
