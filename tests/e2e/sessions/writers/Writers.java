import java.util.HashSet;
import java.util.UUID;
import java.util.concurrent.Executors;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.leader.LeaderLatchListener;
import org.apache.curator.retry.RetryForever;

/** Writes with Curator through each member: Writers HOSTS. See ../../src/cases/faults/disconnects.rs. */
public class Writers {
    static String member(CuratorFramework client) {
        try {
            // Apache's client has no public method for this address.
            var description = client.getZookeeperClient().getZooKeeper().toString();
            return description.replaceAll(".*remoteserver:\\S*/(\\S+).*", "$1");
        } catch (Exception error) {
            throw new IllegalStateException(error);
        }
    }

    static Void write(String name, CuratorFramework client) throws Exception {
        client.getConnectionStateListenable().addListener((source, state) ->
            System.out.println(name + switch (state) {
                case SUSPENDED -> " disconnected";
                case LOST -> " expired";
                default -> " connected " + member(client);
            }));
        // Each client has its own latch, so that every member has a client with a latch to lose.
        var latch = new LeaderLatch(client, "/latch-" + UUID.randomUUID());
        latch.addListener(new LeaderLatchListener() {
            public void isLeader() {}

            public void notLeader() {
                System.out.println(name + " lost-latch");
            }
        });
        latch.start();
        while (true) {
            long last = System.nanoTime();
            Thread.sleep(50);
            latch.await();
            client.setData().forPath("/", new byte[0]);
            System.out.println(name + " wrote " + (System.nanoTime() - last) / 1_000_000);
        }
    }

    public static void main(String[] arguments) throws Exception {
        var names = new HashSet<String>();
        while (names.size() < arguments[0].split(",").length) {
            var client = CuratorFrameworkFactory.newClient(arguments[0], new RetryForever(50));
            client.start();
            client.blockUntilConnected();
            var name = member(client);
            if (names.add(name)) {
                Executors.newSingleThreadExecutor().submit(() -> write(name, client));
            } else {
                client.close();
            }
        }
    }
}
