import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.ZooDefs.Ids;
import org.apache.zookeeper.ZooKeeper;

/** Logs in, and prints the identities that own a new node. */
public class Login {
    public static void main(String[] arguments) throws Exception {
        try (var client = new ZooKeeper(arguments[0], 30_000, event -> {})) {
            var path = client.create("/login-", null, Ids.CREATOR_ALL_ACL, CreateMode.EPHEMERAL_SEQUENTIAL);
            for (var entry : client.getACL(path, null)) {
                System.out.println(entry.getId().getScheme() + ":" + entry.getId().getId());
            }
        }
    }
}
