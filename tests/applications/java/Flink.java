// A streaming job with checkpoints, on a Flink with high availability. Faults of the ensemble must not
// restart it.
import java.io.File;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.state.CheckpointListener;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

public class Flink extends RichMapFunction<Long, Long> implements CheckpointListener {
    static final AtomicInteger STARTS = new AtomicInteger();
    static final AtomicInteger CHECKPOINTS = new AtomicInteger();

    public void open(OpenContext context) {
        STARTS.incrementAndGet();
    }

    public Long map(Long number) throws Exception {
        Thread.sleep(10);
        return number;
    }

    /** A checkpoint is complete once the ensemble has stored its handle. */
    public void notifyCheckpointComplete(long id) {
        CHECKPOINTS.incrementAndGet();
    }

    static void expectProgress(String when) throws Exception {
        int before = CHECKPOINTS.get();
        Program.await("more checkpoints complete", () -> CHECKPOINTS.get() >= before + 5);
        Program.expect("starts of the job", 1, STARTS.get());
        Program.say("five checkpoints " + when);
    }

    public static void main(String[] args) {
        Program.main("Flink", args, Flink::run);
    }

    static void run(String connect, File directory) throws Exception {
        Configuration config = Configuration.fromMap(Program.settings("Flink", connect));
        config.setString("high-availability.storageDir", directory.toURI().toString());
        config.setString("rest.bind-port", "0");
        MiniCluster cluster = new MiniCluster(new MiniClusterConfiguration.Builder().setConfiguration(config).build());
        cluster.start();

        var job = new StreamExecutionEnvironment(config).setParallelism(1).enableCheckpointing(500);
        job.fromSequence(0, Long.MAX_VALUE - 1).map(new Flink());
        cluster.submitJob(job.getStreamGraph().getJobGraph()).get();
        expectProgress("at first");
        Program.killTheLeader();
        expectProgress("with another leader");
        Program.restartEachMember();
        expectProgress("after a rolling restart");
    }
}
