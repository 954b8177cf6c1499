// A distributed lock: several workers change one value, and no change is lost.
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.api.transaction.CuratorOp;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.locks.StandardLockInternalsDriver;
import org.apache.curator.retry.RetryForever;
import org.apache.zookeeper.data.Stat;

public class Lock {

    static final String LOCK = "/examples/java/lock";
    static final String STOCK = "/examples/java/stock";

    /** Curator repeats a request until a server answers. So each request must be harmless when it is executed twice. */
    static CuratorFramework connect(String[] args) {
        String servers = args.length > 0 ? args[0] : "localhost:2181,localhost:2182,localhost:2183";
        CuratorFramework client = CuratorFrameworkFactory.newClient(servers, 10_000, 10_000, new RetryForever(100));
        client.start();
        return client;
    }

    static int read(CuratorFramework client) throws Exception {
        return Integer.parseInt(new String(client.getData().forPath(STOCK), StandardCharsets.UTF_8));
    }

    /**
     * Curator 5.9 returns null instead of the lock's node if it loses its connection twice while it creates that node. The
     * node may exist then, and would block all workers. This driver finds it, because each session has only one.
     */
    static class Driver extends StandardLockInternalsDriver {
        @Override
        public String createsTheLock(CuratorFramework client, String path, byte[] data) throws Exception {
            String node = null;
            while (node == null) {
                node = super.createsTheLock(client, path, data);
                node = node != null ? node : findOwnNode(client);
            }
            return node;
        }

        static String findOwnNode(CuratorFramework client) throws Exception {
            client.sync().forPath(LOCK);
            for (String child : client.getChildren().forPath(LOCK)) {
                Stat stat = client.checkExists().forPath(LOCK + "/" + child);
                if (stat != null && stat.getEphemeralOwner() == client.getZookeeperClient().getZooKeeper().getSessionId()) {
                    return LOCK + "/" + child;
                }
            }
            return null;
        }
    }

    /** A lock with access to the path of its node. */
    static class Mutex extends InterProcessMutex {
        Mutex(CuratorFramework client) {
            super(client, LOCK, new Driver());
        }

        String node() {
            return getLockPath();
        }
    }

    /**
     * Writes the value if the lock's node exists. After a pause that is longer than its session timeout, a worker has lost
     * the lock. Then this fails.
     */
    static void write(CuratorFramework client, Mutex lock, int stock) throws Exception {
        CuratorOp held = client.transactionOp().check().forPath(lock.node());
        byte[] value = Integer.toString(stock).getBytes(StandardCharsets.UTF_8);
        client.transaction().forOperations(held, client.transactionOp().setData().forPath(STOCK, value));
    }

    static void worker(String name, String[] args) throws Exception {
        CuratorFramework client = connect(args);
        // The lock is a queue of sequential nodes. Each worker watches only the node before its own, so a release notifies
        // a single worker and causes no "herd effect". The node of a crashed worker is deleted when its session expires.
        Mutex lock = new Mutex(client);
        for (int turn = 0; turn < 5; turn++) {
            lock.acquire();
            try {
                int stock = read(client);
                Thread.sleep(400);
                // If the reply is lost, the request is repeated. That is harmless, because it writes the same value again.
                write(client, lock, stock + 1);
                System.out.println(name + " had the lock and changed the stock from " + stock + " to " + (stock + 1));
            } finally {
                lock.release();
            }
        }
        client.close();
    }

    public static void main(String[] args) throws Exception {
        CuratorFramework client = connect(args);
        client.create().orSetData().creatingParentsIfNeeded().forPath(STOCK, "0".getBytes(StandardCharsets.UTF_8));
        List<Thread> workers = new ArrayList<>();
        for (String name : List.of("ann", "bob", "cem")) {
            Thread thread = new Thread(() -> {
                try {
                    worker(name, args);
                } catch (Exception e) {
                    e.printStackTrace();
                }
            });
            thread.start();
            workers.add(thread);
        }
        for (Thread thread : workers) {
            thread.join();
        }
        client.sync().forPath(STOCK);
        if (read(client) != 15) {
            throw new IllegalStateException("a change was lost: the stock is " + read(client));
        }
        System.out.println("15 changes by three workers, and the stock is 15");
        client.close();
    }
}
