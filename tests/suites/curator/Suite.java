package org.apache.curator.test;

import java.io.FileOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.net.BindException;
import java.net.ServerSocket;
import java.nio.file.Path;
import java.util.Set;
import java.util.concurrent.CountDownLatch;
import javassist.CannotCompileException;
import javassist.ClassPool;
import javassist.Modifier;
import javassist.expr.ExprEditor;
import javassist.expr.MethodCall;
import org.apache.zookeeper.ZooKeeper;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/** Runs Curator's tests for run.py: `Suite prepare DIRECTORY`, `Suite list JAR` or `Suite run CLASS REPORT`. */
public class Suite {
    /** More ports than any test needs. */
    private static final int PORTS_PER_TEST = 50;

    private static int portsTried;

    public static void main(String[] arguments) throws Exception {
        switch (arguments[0]) {
            case "prepare" -> prepare(arguments[1]);
            case "list" -> list(Path.of(arguments[1]));
            case "run" -> run(arguments[1], new PrintStream(new FileOutputStream(arguments[2])));
            default -> throw new IllegalArgumentException(arguments[0]);
        }
        // Some tests leave threads running.
        System.exit(0);
    }

    /** Writes patched classes into a directory that precedes the jars in the class path. */
    private static void prepare(String directory) throws Exception {
        var spec = ClassPool.getDefault().get("org.apache.curator.test.InstanceSpec");
        spec.getDeclaredMethod("getRandomPort").setBody("return org.apache.curator.test.Suite.nextPort();");
        spec.writeFile(directory);
        // The other patches change only tests.
        if (!Boolean.getBoolean("suite.unpatched")) {
            makeInjectedExpiryAtomic(directory);
            keepNextSessionConnected(directory);
            notifyOnlyEarlierListeners(directory);
            noticeRecreatedNodes(directory);
        }
        countLeaseBeforeWakingTest(directory);
        waitForQueuedCallbacks(directory);
        startLatchOnceConnected(directory);
        countOnlyRetriesOfTest(directory);
        paceProducersByTheirEvents(directory);
        holdLockUntilContenderGivesUp(directory);
        if (System.getProperty("suite.server") != null) {
            // The client's jar contains Apache's server. No test may pass by using that one.
            var server = ClassPool.getDefault().get("org.apache.zookeeper.server.ZooKeeperServer");
            for (var constructor : server.getDeclaredConstructors()) {
                constructor.setBody("throw new Error(\"the test started Apache's server\");");
            }
            server.writeFile(directory);
        }
    }

    /**
     * Tests end a session through a hook of Apache's client, without the server. A real expiry happens in the
     * client's send thread, in one step. The hook runs in the test's thread, and so has two races with any server:
     *
     * <ul>
     *   <li>It reports the expiry before it marks the client as closed. Curator may close the session in between,
     *       which deletes the ephemeral nodes early.
     *   <li>A reply may register a watch after the expiry was reported. That watch never fires.
     * </ul>
     */
    private static void makeInjectedExpiryAtomic(String directory) throws Exception {
        var pool = ClassPool.getDefault();
        pool.importPackage("org.apache.zookeeper");

        var hook = pool.get("org.apache.zookeeper.ZooKeeperTestable");
        hook.getDeclaredMethod("injectSessionExpiration").setBody("""
            {
                synchronized (clientCnxn.sendThread) {
                    clientCnxn.state = ZooKeeper$States.CLOSED;
                    clientCnxn.eventThread.queueEvent(
                        new WatchedEvent(Watcher$Event$EventType.None, Watcher$Event$KeeperState.Expired, null));
                    clientCnxn.eventThread.queueEventOfDeath();
                }
                clientCnxn.sendThread.getClientCnxnSocket().onClosing();
            }""");
        hook.writeFile(directory);

        var sendThread = pool.get("org.apache.zookeeper.ClientCnxn$SendThread");
        var readResponse = sendThread.getDeclaredMethod("readResponse");
        readResponse.setModifiers(readResponse.getModifiers() | Modifier.SYNCHRONIZED);
        readResponse.insertBefore(
            "if (this$0.state == ZooKeeper$States.CLOSED) throw new java.io.IOException(\"the client is closed\");");
        sendThread.writeFile(directory);
    }

    /**
     * When a session has expired, Curator opens the next one, and then notes that it is disconnected. If the next
     * session connects in between, Curator keeps that note, and each request waits for the whole connection timeout.
     * That is a race with any server. Curator has made the same note before it opened the session, so this omits it.
     */
    private static void keepNextSessionConnected(String directory) throws Exception {
        var pool = ClassPool.getDefault();
        pool.importPackage("org.apache.zookeeper");

        var state = pool.get("org.apache.curator.ConnectionState");
        state.getDeclaredMethod("process").instrument(new ExprEditor() {
            @Override
            public void edit(MethodCall call) throws CannotCompileException {
                if (call.getClassName().endsWith(".AtomicBoolean") && call.getMethodName().equals("set")) {
                    call.replace("if (event.getState() != Watcher$Event$KeeperState.Expired) $proceed($$);");
                }
            }
        });
        state.writeFile(directory);
    }

    /**
     * In testKilledServerWithEnsembleProvider, the holder of a lease wakes the test, and then increments the counter
     * that the test checks. That is a race with any server, so this swaps the two calls.
     */
    private static void countLeaseBeforeWakingTest(String directory) throws Exception {
        var pool = ClassPool.getDefault();
        var holder = pool.get("org.apache.curator.framework.recipes.locks.TestInterProcessSemaphoreCluster$2");
        holder.instrument(new ExprEditor() {
            @Override
            public void edit(MethodCall call) throws CannotCompileException {
                switch (call.getMethodName()) {
                    case "release" -> call.replace("{}");
                    case "incrementAndGet" -> call.replace("{ $_ = $proceed(); val$acquiredSemaphore.release(); }");
                    default -> {}
                }
            }
        });
        holder.writeFile(directory);
    }

    /**
     * In testCallbackNotifyLeader, a callback queues another one on its own thread, and then wakes the test, which
     * counts both. That is a race with any server, so this lets the test wait for that thread.
     */
    private static void waitForQueuedCallbacks(String directory) throws Exception {
        var test = ClassPool.getDefault().get("org.apache.curator.framework.recipes.leader.TestLeaderLatch");
        // Javassist has no lambdas, and a plain Thread is a task that does nothing.
        test.getDeclaredMethod("testCallbackNotifyLeader").instrument(
            replaceCalls("await", "{ $proceed(); exec.submit((Runnable) new Thread()).get(); }"));
        test.writeFile(directory);
    }

    /**
     * In testErrorPolicies, one thread reports the connection and another one the leadership, and the test expects
     * them in that order. That is a race with any server, so this starts the latch after the first report.
     */
    private static void startLatchOnceConnected(String directory) throws Exception {
        var test = ClassPool.getDefault().get("org.apache.curator.framework.recipes.leader.TestLeaderLatch");
        // An earlier patch has written this class.
        test.defrost();
        test.getDeclaredMethod("testErrorPolicies").instrument(new ExprEditor() {
            @Override
            public void edit(MethodCall call) throws CannotCompileException {
                if (call.getClassName().endsWith(".LeaderLatch") && call.getMethodName().equals("start")) {
                    call.replace("{ while (states.isEmpty()) Thread.sleep(1L); $proceed(); }");
                }
            }
        });
        test.writeFile(directory);
    }

    /**
     * TestThreadLocalRetryLoop counts retries. To leave out those of Curator's own requests, it ignores Curator's
     * thread. But if the server stops while Curator reads the ensemble's configuration, a thread of Apache's client
     * decides on that retry. That is a race with any server, so this ignores those threads, too.
     */
    private static void countOnlyRetriesOfTest(String directory) throws Exception {
        var policy = ClassPool.getDefault().get("org.apache.curator.connection.TestThreadLocalRetryLoop$1");
        // The test asks whether the thread's name contains that of Curator's thread.
        policy.getDeclaredMethod("allowRetry").instrument(replaceCalls("contains", """
            $_ = $proceed($$) || $0.contains("-SendThread") || $0.contains("-EventThread");"""));
        policy.writeFile(directory);
    }

    /**
     * A producer of a bounded queue learns the queue's length from its client's event thread. While that thread lags,
     * the producer exceeds the bound that TestBoundedDistributedQueue.testMulti checks. That is a race with any server,
     * so this lets each producer wait for that thread. It still learns the length only by its watch.
     */
    private static void paceProducersByTheirEvents(String directory) throws Exception {
        var pool = ClassPool.getDefault();
        var producer = pool.get("org.apache.curator.framework.recipes.queue.TestBoundedDistributedQueue$4");
        producer.instrument(replaceCalls("put", """
            {
                $proceed($$);
                org.apache.curator.test.Suite.awaitEventThread(client.getZookeeperClient().getZooKeeper());
            }"""));
        producer.writeFile(directory);
    }

    /** Returns when the client's event thread has handled all events that it has received so far. */
    public static void awaitEventThread(ZooKeeper client) throws InterruptedException {
        var handled = new CountDownLatch(1);
        client.exists("/", false, (code, path, context, stat) -> handled.countDown(), null);
        handled.await();
    }

    /**
     * In testReentrant2Threads, the test holds a lock for at most 10 s, and another thread must fail to get it within
     * 10 s. If that thread is slightly late, it gets the released lock. That is a race with any server, so this lets
     * the test hold the lock for up to a minute. It still releases the lock as soon as that thread has given up.
     */
    private static void holdLockUntilContenderGivesUp(String directory) throws Exception {
        var test = ClassPool.getDefault().get("org.apache.curator.framework.recipes.locks.TestInterProcessMutexBase");
        test.getDeclaredMethod("bar").instrument(replaceCalls("await", "$_ = $proceed(60L, $2);"));
        test.writeFile(directory);
    }

    /**
     * Curator iterates over a live map of listeners. A test that wakes at CONNECTED and starts a cache may add the
     * cache's listener during that iteration, and the cache then reports a reconnect. So this iterates over a copy.
     */
    private static void notifyOnlyEarlierListeners(String directory) throws Exception {
        var listeners = ClassPool.getDefault().get("org.apache.curator.framework.listen.MappingListenerManager");
        listeners.getDeclaredMethod("forEach").instrument(
            replaceCalls("values", "{ $_ = new java.util.ArrayList($proceed()); }"));
        listeners.writeFile(directory);
    }

    /**
     * CuratorCache tells a changed node by its versions. Those begin anew if the node is deleted and created again,
     * and no server reports that to a persistent watch while its client is disconnected. TestCuratorCacheConsistency
     * then finds an old value. So this compares zxids, which don't begin anew with a node.
     */
    private static void noticeRecreatedNodes(String directory) throws Exception {
        var cache = ClassPool.getDefault().get("org.apache.curator.framework.recipes.cache.CuratorCacheImpl");
        cache.instrument(new ExprEditor() {
            @Override
            public void edit(MethodCall call) throws CannotCompileException {
                switch (call.getMethodName()) {
                    case "getVersion" -> call.replace("$_ = org.apache.curator.test.Suite.shorten($0.getMzxid());");
                    case "getCversion" -> call.replace("$_ = org.apache.curator.test.Suite.shorten($0.getPzxid());");
                    default -> {}
                }
            }
        });
        cache.writeFile(directory);
    }

    /** An editor that replaces each call of a method with this name by `code`, in Javassist's notation. */
    private static ExprEditor replaceCalls(String method, String code) {
        return new ExprEditor() {
            @Override
            public void edit(MethodCall call) throws CannotCompileException {
                if (call.getMethodName().equals(method)) {
                    call.replace(code);
                }
            }
        };
    }

    /** A zxid in 32 bits. It stays unique for 256 epochs of 16 million transactions each. */
    public static int shorten(long zxid) {
        return (int) (zxid >>> 32 << 24) | (int) zxid;
    }

    /** A free port of this JVM's range. The kernel would hand out the port of a server that is stopped or starting. */
    static synchronized int nextPort() throws IOException {
        int count = Integer.getInteger("suite.ports");
        for (int tries = 0; tries < count; tries++) {
            try (var socket = new ServerSocket(Integer.getInteger("suite.firstPort") + portsTried++ % count)) {
                return socket.getLocalPort();
            } catch (BindException inUse) {
                // Some tests leave servers running.
            }
        }
        throw new BindException("all ports of this JVM are in use");
    }

    /**
     * Makes the ports of the next test ascend. TestReconfiguration waits for the first change of its connect string,
     * which Curator sorts by port. If that changes the order, the test goes on before the members have changed.
     */
    private static synchronized void avoidWrappingPorts() {
        int count = Integer.getInteger("suite.ports");
        if (portsTried % count > count - PORTS_PER_TEST) {
            portsTried = 0;
        }
    }

    /** Prints a line for each class: its name and its tests. */
    private static void list(Path jar) {
        var selectors = DiscoverySelectors.selectClasspathRoots(Set.of(jar));
        var request = LauncherDiscoveryRequestBuilder.request().selectors(selectors).build();
        var plan = LauncherFactory.create().discover(request);
        for (var type : plan.getChildren(plan.getRoots().iterator().next())) {
            System.out.print(type.getLegacyReportingName());
            plan.getChildren(type).forEach(test -> System.out.print(" " + name(test)));
            System.out.println();
        }
    }

    /** Runs each test once, and reports its name and outcome in a line. */
    private static void run(String type, PrintStream report) {
        var request = LauncherDiscoveryRequestBuilder.request().selectors(DiscoverySelectors.selectClass(type)).build();
        LauncherFactory.create().execute(request, new TestExecutionListener() {
            @Override
            public void executionStarted(TestIdentifier test) {
                avoidWrappingPorts();
                System.out.println("STARTED " + name(test));
            }

            @Override
            public void executionSkipped(TestIdentifier test, String reason) {
                report.println(name(test) + " skipped");
            }

            @Override
            public void executionFinished(TestIdentifier test, TestExecutionResult result) {
                if (result.getStatus() != TestExecutionResult.Status.SUCCESSFUL) {
                    report.println(name(test) + " failed");
                    System.out.print("FAILED " + name(test) + ": ");
                    result.getThrowable().ifPresent(error -> error.printStackTrace(System.out));
                } else if (test.isTest()) {
                    report.println(name(test) + " passed");
                }
            }
        });
    }

    private static String name(TestIdentifier test) {
        return test.getLegacyReportingName().split("[( ]")[0];
    }
}
