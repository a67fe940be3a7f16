package io.dibs.test;

import io.dibs.spring.DibsCustomizer;
import java.util.List;
import java.util.Map;
import org.jspecify.annotations.Nullable;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.boot.sql.init.dependency.DependsOnDatabaseInitialization;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.MapPropertySource;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.MergedContextConfiguration;
import org.springframework.test.context.TestContextAnnotationUtils;

/** Applies {@link AutoConfigureDibs} to a test's context. */
final class DibsContextCustomizerFactory implements ContextCustomizerFactory {
    @Override
    public @Nullable ContextCustomizer createContextCustomizer(Class<?> test, List<ContextConfigurationAttributes> attributes) {
        AutoConfigureDibs settings = TestContextAnnotationUtils.findMergedAnnotation(test, AutoConfigureDibs.class);
        return settings == null ? null : new Customizer(settings);
    }

    /** Spring reuses a context if its customizers are equal. */
    private record Customizer(AutoConfigureDibs settings) implements ContextCustomizer {
        @Override
        public void customizeContext(ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
            ServerStarter starter = new ServerStarter(settings, context);
            DibsTestServer server = starter.server();
            // A property such as ${DIBS_URL} need not be resolvable in a test.
            context.getEnvironment().getPropertySources().addFirst(new MapPropertySource("dibsTestServer",
                    Map.of("dibs.url", "http://test-server.invalid",
                            "dibs.key", server.adminKey(), "dibs.operator-key", server.adminKey())));
            context.getBeanFactory().addBeanPostProcessor(starter);
            context.addApplicationListener(starter);
            context.getBeanFactory().registerSingleton("dibsTestServer", server);
            context.getBeanFactory().registerSingleton("dibsTestCustomizer",
                    (DibsCustomizer) dibs -> dibs.urls(() -> List.of(server.url())));
            if (context.getBeanFactory() instanceof BeanDefinitionRegistry registry) {
                RootBeanDefinition eager = new RootBeanDefinition(EagerMigrations.class);
                eager.setLazyInit(false);
                registry.registerBeanDefinition("dibsEagerMigrations", eager);
            }
        }
    }

    /** Makes migrations and scripts run before the server creates its tables, even with lazy initialisation. */
    @DependsOnDatabaseInitialization
    static final class EagerMigrations {}
}
