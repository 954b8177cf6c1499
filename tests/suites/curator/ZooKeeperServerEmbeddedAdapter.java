package org.apache.curator.test;

import java.io.IOException;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Properties;
import org.apache.zookeeper.server.quorum.QuorumPeerConfig;

/** Replaces Curator's class of this name, so that TestingServer and TestingCluster start this project's server. */
public class ZooKeeperServerEmbeddedAdapter implements ZooKeeperMainFace {
    private static final String HOST = "127.0.0.1";

    private volatile Process process;
    private volatile int port;

    @Override
    public void start(QuorumPeerConfigBuilder builder) {
        if (System.getProperty("zookeeper.serverCnxnFactory") != null) {
            throw new UnsupportedOperationException("the test loads a Java class into the server");
        }
        try {
            Properties settings = builder.buildProperties();
            int requested = Integer.parseInt(settings.getProperty("clientPort"));
            port = requested == 0 ? InstanceSpec.getRandomPort() : requested;
            String file = writeConfiguration(settings).toString();
            process = new ProcessBuilder(System.getProperty("suite.server"), "run", file).inheritIO().start();
            // The members of an ensemble start one by one, so the first cannot wait for a leader.
            boolean isMember = settings.containsKey("server." + builder.getInstanceSpec().getServerId());
            while (!status().contains(isMember ? "\n" : "Mode:")) {
                if (!process.isAlive()) {
                    throw new IOException("the server exited with code " + process.exitValue());
                }
                Thread.sleep(10);
            }
        } catch (Exception error) {
            kill();
            // After a FailedServerStartException, Curator would try again.
            throw new IllegalStateException(error);
        }
    }

    private Path writeConfiguration(Properties settings) throws IOException {
        // The tests configure the server through the state of their own JVM.
        for (String name : System.getProperties().stringPropertyNames()) {
            if (name.matches("(zookeeper|znode|readonlymode)\\..*")) {
                settings.setProperty(name.replaceFirst("^zookeeper\\.", ""), System.getProperty(name));
            }
        }
        settings.setProperty("reconfigEnabled", String.valueOf(QuorumPeerConfig.isReconfigEnabled()));
        settings.setProperty("clientPortAddress", HOST);
        settings.setProperty("clientPort", String.valueOf(port));
        settings.setProperty("admin.enableServer", "false");
        Path file = Files.createTempDirectory("conf").resolve("zoo.cfg");
        try (var out = Files.newOutputStream(file)) {
            settings.store(out, null);
        }
        return file;
    }

    /** The reply to `srvr`, which is empty until the server listens. */
    private String status() {
        try (var socket = new Socket(HOST, port)) {
            socket.getOutputStream().write("srvr".getBytes());
            return new String(socket.getInputStream().readAllBytes());
        } catch (IOException error) {
            return "";
        }
    }

    @Override
    public int getClientPort() {
        return port;
    }

    @Override
    public void kill() {
        if (process != null) {
            process.destroyForcibly().onExit().join();
        }
    }

    /** The tests stop a server to simulate its failure. */
    @Override
    public void close() {
        kill();
    }
}
