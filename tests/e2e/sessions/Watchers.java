import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.WatchedEvent;
import org.apache.zookeeper.Watcher.Event.EventType;
import org.apache.zookeeper.Watcher.Event.KeeperState;
import org.apache.zookeeper.ZooDefs.Ids;
import org.apache.zookeeper.ZooKeeper;

/**
 * Watchers HOSTS COUNT DIRECTORY CHECK...: sessions of Apache's client, each with an ephemeral node and
 * one watch for each check. Once the directory has a file with a check's name, its watches must fire and
 * all ephemeral nodes must exist. kazoo would not do: it drops its watches with a connection.
 */
public class Watchers {
    /** The default of Solr and of Pinot. */
    static final int SESSION_TIMEOUT_MS = 30_000;
    /** The parent of all nodes. A test may close the root to clients without a login. */
    static final String PARENT = "/watchers";
    /** How much of an expired session's log is printed. */
    static final int LOG_LINES = 40;

    public static void main(String[] arguments) throws Exception {
        var count = Integer.parseInt(arguments[1]);
        var checks = List.of(arguments).subList(3, arguments.length);
        var log = Path.of(arguments[2], "watchers.log");
        System.setProperty("org.slf4j.simpleLogger.logFile", log.toString());
        System.setProperty("org.slf4j.simpleLogger.showDateTime", "true");
        System.setProperty("org.slf4j.simpleLogger.dateTimeFormat", "HH:mm:ss.SSS");
        System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "info");
        var sessions = new ArrayList<ZooKeeper>();
        while (sessions.size() < count) {
            // The client names its threads after this one, so the log tells the sessions apart.
            var name = "session-" + sessions.size();
            Thread.currentThread().setName(name);
            var session = new ZooKeeper(arguments[0], SESSION_TIMEOUT_MS, event -> exitIfExpired(event, name, log));
            awaitConnection(session);
            if (sessions.isEmpty()) {
                session.create(PARENT, null, Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
            }
            session.create(node(session), null, Ids.OPEN_ACL_UNSAFE, CreateMode.EPHEMERAL);
            sessions.add(session);
        }
        var watches = new HashMap<String, CountDownLatch>();
        for (var check : checks) {
            var pending = new CountDownLatch(count);
            watches.put(check, pending);
            for (var session : sessions) {
                session.exists(PARENT + "/" + check, event -> {
                    if (event.getType() == EventType.NodeCreated) {
                        pending.countDown();
                    }
                });
            }
        }
        System.out.println("connected");
        for (var check : checks) {
            while (!Files.exists(Path.of(arguments[2], check))) {
                Thread.sleep(100);
            }
            awaitConnection(sessions.get(0));
            sessions.get(0).create(PARENT + "/" + check, null, Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
            watches.get(check).await();
            for (var session : sessions) {
                if (session.setData(node(session), null, -1).getEphemeralOwner() != session.getSessionId()) {
                    throw new AssertionError(node(session) + " has another owner");
                }
            }
            System.out.println(check);
        }
    }

    static String node(ZooKeeper session) {
        return PARENT + "/session-" + Long.toHexString(session.getSessionId());
    }

    static void awaitConnection(ZooKeeper session) throws InterruptedException {
        while (!session.getState().isConnected()) {
            Thread.sleep(2);
        }
    }

    /** Prints the session's last attempts to connect: they show which one has used up its timeout. */
    static void exitIfExpired(WatchedEvent event, String name, Path log) {
        if (event.getState() != KeeperState.Expired) {
            return;
        }
        System.out.println("a session expired at " + Instant.now());
        try (var lines = Files.lines(log)) {
            var own = lines.filter(line -> line.contains("[" + name + "-SendThread")).toList();
            own.subList(Math.max(0, own.size() - LOG_LINES), own.size()).forEach(System.out::println);
        } catch (IOException error) {
            System.out.println("read " + log + ": " + error);
        }
        System.exit(1);
    }
}
