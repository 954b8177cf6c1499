// Pinot 0.11 on an ensemble: a controller, a broker and a server, and a table that gets a segment after
// each of these: a killed leader, a rolling restart, and an accident with its undo. It needs Java 11.
//
//   java -cp JARS Pinot CONNECT-STRING DIRECTORY
import java.io.File;
import java.io.IOException;
import java.net.URI;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;
import org.apache.pinot.broker.broker.helix.HelixBrokerStarter;
import org.apache.pinot.controller.ControllerConf;
import org.apache.pinot.controller.ControllerStarter;
import org.apache.pinot.server.starter.helix.HelixServerStarter;
import org.apache.pinot.spi.env.PinotConfiguration;
import org.apache.pinot.spi.services.ServiceStartable;
import org.apache.pinot.spi.utils.JsonUtils;

public final class Pinot {

    private static final String CLUSTER = "PinotCluster";
    private static final String JSON = "application/json";
    private static final int ROWS = 100;
    private static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

    private final int controllerPort = Program.freePort();
    private final int brokerPort = Program.freePort();
    private int segments;

    private Pinot() throws IOException {
    }

    public static void main(String[] args) {
        Program.main("Pinot", args, (connect, directory) -> new Pinot().run(connect, directory));
    }

    private static void start(ServiceStartable service, String connect, Map<String, Object> own) throws Exception {
        Map<String, Object> settings = new HashMap<>(own);
        settings.put("pinot.zk.server", connect);
        settings.put("pinot.cluster.name", CLUSTER);
        service.init(service instanceof ControllerStarter ? new ControllerConf(settings) : new PinotConfiguration(settings));
        service.start();
    }

    private static String post(int port, String path, String type, String body) throws Exception {
        HttpRequest request = HttpRequest.newBuilder(URI.create("http://127.0.0.1:" + port + path))
            .header("Content-Type", type).POST(HttpRequest.BodyPublishers.ofString(body)).build();
        HttpResponse<String> response = HTTP.send(request, HttpResponse.BodyHandlers.ofString());
        Program.expect(path + ": " + response.body(), 200, response.statusCode());
        return response.body();
    }

    /** The number of different keys, by a query of the broker. */
    private int countKeys() throws Exception {
        String reply = post(brokerPort, "/query/sql", JSON, "{\"sql\": \"SELECT DISTINCTCOUNT(id) FROM orders\"}");
        return JsonUtils.stringToJsonNode(reply).at("/resultTable/rows/0/0").asInt();
    }

    private void awaitAllRows() throws Exception {
        Program.await("the broker finds " + segments + " segments", () -> countKeys() == segments * ROWS);
    }

    private void addSegment(String when) throws Exception {
        StringBuilder form = new StringBuilder("--end\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\nid\n");
        for (int row = 0; row < ROWS; row++) {
            form.append(segments * ROWS + row).append('\n');
        }
        String format = URLEncoder.encode("{\"inputFormat\":\"csv\"}", StandardCharsets.UTF_8);
        post(controllerPort, "/ingestFromFile?tableNameWithType=orders_OFFLINE&batchConfigMapStr=" + format,
            "multipart/form-data; boundary=end", form + "\r\n--end--\r\n");
        segments++;
        awaitAllRows();
        Program.say("a segment " + when);
    }

    private void run(String connect, File directory) throws Exception {
        start(new ControllerStarter(), connect, Map.of(
            "controller.host", "127.0.0.1",
            "controller.port", controllerPort,
            "controller.data.dir", new File(directory, "store").getPath(),
            "controller.local.temp.dir", new File(directory, "temporary").getPath()));
        start(new HelixBrokerStarter(), connect, Map.of(
            "pinot.broker.hostname", "127.0.0.1",
            "pinot.broker.client.queryPort", brokerPort));
        start(new HelixServerStarter(), connect, Map.of(
            "pinot.server.netty.host", "127.0.0.1",
            "pinot.server.netty.port", Program.freePort(),
            "pinot.server.adminapi.port", Program.freePort(),
            "pinot.server.grpc.enable", false,
            "pinot.server.instance.dataDir", new File(directory, "index").getPath(),
            "pinot.server.instance.segmentTarDir", new File(directory, "tars").getPath()));
        post(controllerPort, "/schemas", JSON,
            "{\"schemaName\": \"orders\", \"dimensionFieldSpecs\": [{\"name\": \"id\", \"dataType\": \"INT\"}]}");
        post(controllerPort, "/tables", JSON, "{\"tableName\": \"orders\", \"tableType\": \"OFFLINE\", \"tenants\": {},"
            + " \"segmentsConfig\": {\"replication\": \"1\"}, \"tableIndexConfig\": {}, \"metadata\": {}}");
        addSegment("in a new table");
        Program.killTheLeader();
        addSegment("on another leader");
        Program.restartEachMember();
        addSegment("after a rolling restart");

        // Helix then makes the server drop the table's segments.
        Program.zabra("shell delete /" + CLUSTER + "/IDEALSTATES/orders_OFFLINE", 0);
        Program.await("the table is empty", () -> countKeys() == 0);
        Program.followFirstAdvice("/" + CLUSTER);
        awaitAllRows();
        addSegment("after the accident's undo");
    }
}
