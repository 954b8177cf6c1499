// Two of Hadoop's electors, as the failover controllers of two NameNodes run them. Faults of the ensemble
// must not change who is active.
import java.io.File;
import java.io.IOException;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.ha.ActiveStandbyElector;
import org.apache.zookeeper.ZooDefs.Ids;

public class Hadoop implements ActiveStandbyElector.ActiveStandbyElectorCallback {
    final List<String> states = new CopyOnWriteArrayList<>(List.of("neutral"));
    final ActiveStandbyElector elector;

    Hadoop(Configuration config, String name) throws Exception {
        elector = new ActiveStandbyElector(
                config.get("ha.zookeeper.quorum"),
                config.getInt("ha.zookeeper.session-timeout.ms", 0),
                config.get("ha.zookeeper.parent-znode") + "/test",
                Ids.OPEN_ACL_UNSAFE, List.of(), this,
                config.getInt("ha.failover-controller.active-standby-elector.zk.op.retries", 0), null);
        elector.ensureParentZNode();
        elector.joinElection(name.getBytes());
    }

    public void becomeActive() { states.add("active"); }
    public void becomeStandby() { states.add("standby"); }
    public void enterNeutralMode() { states.add("neutral"); }
    public void notifyFatalError(String message) { states.add("failed: " + message); }
    public void fenceOldActive(byte[] data) { states.add("fencing"); }

    boolean isConnected() throws InterruptedException {
        try {
            return elector.parentZNodeExists();
        } catch (IOException disconnected) {
            return false;
        }
    }

    /** An elector is neutral while it is disconnected, and its NameNode keeps its role meanwhile. */
    void expectRoles(String... roles) throws Exception {
        // Its client notices a closed connection only after a delay, so its last state proves nothing.
        Program.await("it is connected", this::isConnected);
        String last = roles[roles.length - 1];
        Program.await("it is " + last + " after " + states, () -> states.get(states.size() - 1).equals(last));
        var seen = states.stream().filter(state -> !state.equals("neutral")).distinct();
        Program.expect("roles", List.of(roles), seen.toList());
    }

    public static void main(String[] args) {
        Program.main("Hadoop", args, Hadoop::run);
    }

    static void run(String connect, File directory) throws Exception {
        Configuration config = new Configuration();
        Program.settings("Hadoop", connect).forEach(config::set);
        Hadoop first = new Hadoop(config, "first");
        first.expectRoles("active");
        Hadoop second = new Hadoop(config, "second");
        second.expectRoles("standby");

        Program.killTheLeader();
        Program.restartEachMember();
        first.expectRoles("active");
        second.expectRoles("standby");
        Program.say("no failover: " + first.states);

        first.elector.quitElection(false);
        second.expectRoles("standby", "active");
        Program.say("the standby has taken over");
    }
}
