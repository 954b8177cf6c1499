// HBase 2.6 on an ensemble: a master and two region servers, a table written and read; then the
// ensemble's leader is killed, each member restarts, an accident is undone, and at last a region server leaves.
//
//   java -cp JARS HBase CONNECT-STRING DIRECTORY
//
// Prints `kill the leader` and waits for a line on standard input.
import java.io.File;
import java.util.ArrayList;
import java.util.List;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.hbase.HBaseConfiguration;
import org.apache.hadoop.hbase.LocalHBaseCluster;
import org.apache.hadoop.hbase.TableName;
import org.apache.hadoop.hbase.client.Admin;
import org.apache.hadoop.hbase.client.ColumnFamilyDescriptorBuilder;
import org.apache.hadoop.hbase.client.Connection;
import org.apache.hadoop.hbase.client.ConnectionFactory;
import org.apache.hadoop.hbase.client.Put;
import org.apache.hadoop.hbase.client.Result;
import org.apache.hadoop.hbase.client.ResultScanner;
import org.apache.hadoop.hbase.client.Scan;
import org.apache.hadoop.hbase.client.Table;
import org.apache.hadoop.hbase.client.TableDescriptorBuilder;
import org.apache.hadoop.hbase.master.HMaster;
import org.apache.hadoop.hbase.regionserver.HRegionServer;
import org.apache.hadoop.hbase.util.Bytes;
import org.apache.hadoop.metrics2.lib.DefaultMetricsSystem;
import org.apache.hadoop.security.UserGroupInformation;
import org.apache.zookeeper.ZooDefs.Perms;
import org.apache.zookeeper.data.ACL;
import org.apache.zookeeper.data.Id;

public class HBase {

    static final int ROWS = 200;
    static final byte[] FAMILY = Bytes.toBytes("f");

    static Configuration configuration(String connect, File directory) throws Exception {
        Configuration config = HBaseConfiguration.create();
        config.set("hbase.cluster.distributed", "true");
        Program.settings("HBase", connect).forEach(config::set);
        config.set("hbase.rootdir", directory.toURI().toString());
        config.set("hbase.tmp.dir", new File(directory, "tmp").getPath());
        // On a file system that does not promise to keep what is flushed.
        config.set("hbase.unsafe.stream.capability.enforce", "false");
        config.set("hbase.wal.provider", "filesystem");
        for (String port : new String[] {"hbase.master.port", "hbase.regionserver.port"}) {
            config.set(port, "0");
        }
        for (String port : new String[] {"hbase.master.info.port", "hbase.regionserver.info.port"}) {
            config.set(port, "-1");
        }
        return config;
    }

    /** Uses the login of the JAAS file for HBase's RPC too. Only then does HBase give its znodes an ACL. */
    static void secure(Configuration config) throws Exception {
        var login = javax.security.auth.login.Configuration.getConfiguration().getAppConfigurationEntry("Client")[0];
        String principal = login.getOptions().get("principal") + "@EXAMPLE.COM";
        String keytab = (String) login.getOptions().get("keyTab");
        config.set("hadoop.security.authentication", "kerberos");
        config.set("hbase.security.authentication", "kerberos");
        for (String role : List.of("master", "regionserver")) {
            config.set("hbase." + role + ".kerberos.principal", principal);
            config.set("hbase." + role + ".keytab.file", keytab);
        }
        UserGroupInformation.setConfiguration(config);
        UserGroupInformation.loginUserFromKeytab(principal, keytab);
    }

    static void write(Connection connection, TableName name, int from) throws Exception {
        try (Table table = connection.getTable(name)) {
            List<Put> puts = new ArrayList<>();
            for (int n = from; n < from + ROWS; n++) {
                puts.add(new Put(Bytes.toBytes(String.format("%06d", n))).addColumn(FAMILY, FAMILY, Bytes.toBytes(n)));
            }
            table.put(puts);
        }
    }

    static int count(Connection connection, TableName name) throws Exception {
        int rows = 0;
        try (Table table = connection.getTable(name); ResultScanner scanner = table.getScanner(new Scan())) {
            for (Result ignored : scanner) {
                rows++;
            }
        }
        return rows;
    }

    static void expect(Connection connection, TableName name, int rows) throws Exception {
        int found = count(connection, name);
        if (found != rows) {
            throw new IllegalStateException(found + " rows of " + name + ", not " + rows);
        }
    }

    static TableName create(Connection connection, String name) throws Exception {
        TableName table = TableName.valueOf(name);
        try (Admin admin = connection.getAdmin()) {
            byte[][] splits = {Bytes.toBytes("000100")};
            admin.createTable(TableDescriptorBuilder.newBuilder(table).setColumnFamily(ColumnFamilyDescriptorBuilder.of(FAMILY)).build(), splits);
        }
        return table;
    }

    public static void main(String[] args) {
        Program.main("HBase", args, HBase::run);
    }

    static void run(String connect, File directory) throws Exception {
        // Otherwise the second region server in a JVM stops, because the first has its metrics' names.
        DefaultMetricsSystem.setMiniClusterMode(true);
        Configuration config = configuration(connect, directory);
        secure(config);
        LocalHBaseCluster cluster = new LocalHBaseCluster(config, 1, 2, HMaster.class, HRegionServer.class);
        cluster.startup();
        Program.await("the master serves", () -> cluster.getActiveMaster() != null && cluster.getActiveMaster().isInitialized());
        Program.say("a master and two region servers");
        // Not closed: it ends with the program.
        Connection connection = ConnectionFactory.createConnection(config);
        TableName first = create(connection, "first");
        write(connection, first, 0);
        expect(connection, first, ROWS);
        Program.say("a table of two regions, " + ROWS + " rows there and back");
        Program.killTheLeader();
        write(connection, first, ROWS);
        expect(connection, first, 2 * ROWS);
        TableName second = create(connection, "second");
        write(connection, second, 0);
        expect(connection, second, ROWS);
        Program.say("all of it again on another leader");
        Program.restartEachMember();
        write(connection, create(connection, "third"), 0);
        var session = cluster.getActiveMaster().getZooKeeper().getRecoverableZooKeeper();
        Program.expect("region servers", 2, cluster.getLiveRegionServers().size());
        Program.expect("session timeout", 90_000, session.getZooKeeper().getSessionTimeout());
        var owner = new ACL(Perms.ALL, new Id("sasl", "hbase"));
        Program.expect("ACL of /hbase/running", List.of(owner), session.getAcl("/hbase/running", null));
        Program.say("another table after a rolling restart");
        Configuration impatient = new Configuration(config);
        impatient.setInt("hbase.client.retries.number", 1);
        Program.Condition newClientReads = () -> {
            try (Connection other = ConnectionFactory.createConnection(impatient)) {
                return count(other, first) == 2 * ROWS;
            }
        };
        Program.zabra("shell delete /hbase/meta-region-server", 0);
        Program.expect("a new client fails without the znode", true, Program.fails(newClientReads));
        Program.followFirstAdvice("/hbase");
        Program.await("a new client reads", newClientReads);
        Program.say("the location of hbase:meta is back");
        // Stopped, not killed: on a local file system its log would be lost with it. Its node in
        // the ensemble goes with its session, and the master moves its regions.
        cluster.getRegionServer(1).stop("the test is done with it");
        Program.await("one region server is left", () -> cluster.getActiveMaster().getServerManager().getOnlineServersList().size() == 1);
        Program.await("all rows are served again", () -> count(connection, first) == 2 * ROWS && count(connection, second) == ROWS);
        Program.say("a region server has left, all rows are there");
        try (Admin admin = connection.getAdmin()) {
            admin.disableTable(first);
            admin.deleteTable(first);
        }
        Program.say("a table is gone");
    }
}
