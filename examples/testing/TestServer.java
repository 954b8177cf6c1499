import java.io.IOException;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryOneTime;

/** An empty server for one test. */
public class TestServer implements AutoCloseable {
    public final String address;
    private final Process process;

    public TestServer() throws IOException {
        process = new ProcessBuilder("zabra", "dev", "--temporary", "--exit-with-stdin")
                .redirectError(ProcessBuilder.Redirect.INHERIT)
                .start();
        address = process.inputReader().readLine();
    }

    @Override
    public void close() throws IOException {
        process.getOutputStream().close();
        process.onExit().join();
    }

    public static void main(String[] arguments) throws Exception {
        try (var server = new TestServer();
                var client = CuratorFrameworkFactory.newClient(server.address, new RetryOneTime(1))) {
            client.start();
            client.create().forPath("/hello");
        }
    }
}
