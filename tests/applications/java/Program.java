// What the applications share: they tell what they have done, ask for another leader, and end with
// a word.
import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.TimeUnit;

final class Program {

    interface Body {
        void run(String connect, File directory) throws Exception;
    }

    private static final BufferedReader ANSWERS = new BufferedReader(new InputStreamReader(System.in));
    private static final long PATIENCE_S = 120;
    private static long began = System.nanoTime();

    private Program() {
    }

    /** Runs it with the two arguments; whatever threads it leaves behind end with it. */
    static void main(String name, String[] args, Body body) {
        try {
            body.run(args[0], new File(args[1]));
            System.out.println(name + " passed");
            System.out.flush();
            Runtime.getRuntime().halt(0);
        } catch (Throwable e) {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    /** Says what was done, and how long it took since the last time. */
    static void say(String what) {
        System.out.println(what + ": " + (System.nanoTime() - began) / 1_000_000 + " ms");
        began = System.nanoTime();
    }

    /** Has the ensemble's leader killed, and waits until it is back and another leads. */
    static void killTheLeader() throws IOException {
        request("kill the leader");
    }

    /** Waits for a rolling restart of the ensemble. */
    static void restartEachMember() throws IOException {
        request("restart each member");
    }

    /** Runs one of the tools as the superuser, and expects its exit code. */
    static void zabra(String arguments, int exitCode) throws IOException {
        expect(arguments, Integer.toString(exitCode), request("zabra " + arguments));
    }

    /** Runs the first command that `history` suggests for the path. */
    static void followFirstAdvice(String path) throws IOException {
        expect("the undo of " + path, "0", request("undo " + path));
    }

    /** Whether it throws an exception. */
    static boolean fails(Condition attempt) {
        try {
            attempt.holds();
            return false;
        } catch (Exception e) {
            return true;
        }
    }

    private static String request(String fault) throws IOException {
        System.out.println(fault);
        System.out.flush();
        String answer = ANSWERS.readLine();
        began = System.nanoTime();
        return answer;
    }

    interface Condition {
        boolean holds() throws Exception;
    }

    static void await(String what, Condition condition) throws Exception {
        long until = System.nanoTime() + TimeUnit.SECONDS.toNanos(PATIENCE_S);
        Exception last = null;
        while (true) {
            try {
                if (condition.holds()) {
                    return;
                }
            } catch (Exception e) {
                last = e;
            }
            if (System.nanoTime() > until) {
                throw new IllegalStateException("waited in vain until " + what, last);
            }
            Thread.sleep(200);
        }
    }

    static void expect(String what, Object expected, Object found) {
        if (!expected.equals(found)) {
            throw new IllegalStateException(what + ": " + found + " instead of " + expected);
        }
    }

    /** The first block of properties in the application's section of the book. */
    static Map<String, String> settings(String heading, String connect) throws IOException {
        String text = Files.readString(Path.of("../../docs/use/applications.md")).split("\n## " + heading + "\n")[1];
        Map<String, String> settings = new HashMap<>();
        for (String line : text.split("```properties\n")[1].split("\n```")[0].split("\n")) {
            String[] pair = line.split("=|: ", 2);
            settings.put(pair[0], pair[1].replace("CONNECT_STRING", connect));
        }
        return settings;
    }

    static int freePort() throws IOException {
        try (ServerSocket socket = new ServerSocket(0)) {
            return socket.getLocalPort();
        }
    }
}
