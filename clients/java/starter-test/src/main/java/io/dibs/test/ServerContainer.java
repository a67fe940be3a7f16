package io.dibs.test;

import java.net.URI;
import java.util.ResourceBundle;
import org.testcontainers.Testcontainers;
import org.testcontainers.containers.GenericContainer;

/** A server from the image. */
final class ServerContainer implements RunningServer {
    private static final int PORT = 8080;

    private final GenericContainer<?> container;
    private final StringBuffer log = new StringBuffer();

    ServerContainer(ServerSettings settings) {
        String image = System.getenv().getOrDefault("DIBS_IMAGE", ResourceBundle.getBundle("io.dibs.test.release").getString("image"));
        try {
            container = new GenericContainer<>(image);
            container.withCommand(settings.arguments().toArray(String[]::new));
            container.withEnv(settings.environment());
            if (settings.database() != null) {
                container.withEnv(settings.database().fromContainer(ServerContainer::forward).toEnvironment());
            }
            container.withExposedPorts(PORT);
            container.withLogConsumer(frame -> log.append(frame.getUtf8String()));
            container.waitingFor(new ReadinessWait(PORT).withStartupTimeout(TIMEOUT));
            container.start();
        } catch (RuntimeException failure) {
            if (!log.isEmpty()) {
                throw new IllegalStateException("Dibs does not start in the image " + image + ":\n" + log, failure);
            }
            throw new IllegalStateException("There is no program dibs on the PATH or in the variable DIBS, and the image " + image
                    + " does not start. Install Dibs, or start Docker. DIBS_IMAGE selects another image", failure);
        }
    }

    private static String forward(int port) {
        Testcontainers.exposeHostPorts(port);
        return "host.testcontainers.internal:" + port;
    }

    @Override
    public URI url() {
        return URI.create("http://" + container.getHost() + ":" + container.getMappedPort(PORT));
    }

    @Override
    public String log() {
        return log.toString();
    }

    @Override
    public void stop() {
        // Testcontainers itself sends SIGKILL.
        try (container) {
            if (container.isRunning()) {
                container.getDockerClient().stopContainerCmd(container.getContainerId()).withTimeout((int) TIMEOUT.toSeconds()).exec();
            }
        }
    }
}
