import static org.apache.zookeeper.CreateMode.PERSISTENT;
import static org.apache.zookeeper.ZooDefs.Ids.OPEN_ACL_UNSAFE;

import java.util.List;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.Op;
import org.apache.zookeeper.ZooKeeper;

/** Exceeds the limits that releases.rs sets. An unknown error code throws a RuntimeException. */
public class ExceedLimits {
    interface Request {
        void send(int number) throws Exception;
    }

    static void exceed(Request request) throws Exception {
        try {
            for (int number = 0; number < 1000; number++) {
                request.send(number);
            }
        } catch (KeeperException.SystemErrorException | KeeperException.ConnectionLossException expected) {
            return;
        }
        throw new AssertionError("no request was refused");
    }

    public static void main(String[] arguments) throws Exception {
        ZooKeeper zk = new ZooKeeper(arguments[0], 10_000, event -> {});
        zk.create("/children", null, OPEN_ACL_UNSAFE, PERSISTENT);
        zk.create("/rate", null, OPEN_ACL_UNSAFE, PERSISTENT);
        exceed(number -> zk.create("/children/" + number, null, OPEN_ACL_UNSAFE, PERSISTENT));
        exceed(number -> zk.multi(List.of(Op.create("/children/x", null, OPEN_ACL_UNSAFE, PERSISTENT))));
        for (int number = 0; number < 3; number++) {
            zk.setData("/rate", null, -1);
        }
        // Each of these closes its connection.
        for (String parent : List.of("/watches/", "/memory/")) {
            ZooKeeper watcher = new ZooKeeper(arguments[0], 10_000, event -> {});
            exceed(number -> watcher.exists(parent + number, true));
            watcher.close();
        }
        zk.close();
    }
}
