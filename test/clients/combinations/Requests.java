import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/**
 * Serves the requests of the combination test concurrently. A request is the line "ID COMMAND NAME ARGUMENT...",
 * and its reply is "ID ok|refused|error TEXT". Tabs separate the fields.
 */
final class Requests {
    private Requests() {
    }

    /** Performs one command on the connection or broker with the given name. */
    interface Handler {
        String handle(String command, String name, List<String> args) throws Exception;
    }

    /** Reports that a transaction certainly did not commit. */
    static final class RolledBack extends Exception {
        private static final long serialVersionUID = 1L;

        RolledBack(Exception cause) {
            super(cause);
        }
    }

    /** Reads requests until the input ends, and then ends the JVM. */
    static void serve(Handler handler) throws IOException {
        PrintStream replies = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        System.setOut(System.err);
        ExecutorService threads = Executors.newCachedThreadPool();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            List<String> words = Arrays.asList(line.split("\t", -1));
            threads.execute(() -> replies.println(words.get(0) + "\t" + reply(handler, words).replace('\n', ' ')));
        }
        Runtime.getRuntime().halt(0);
    }

    private static String reply(Handler handler, List<String> words) {
        try {
            return "ok\t" + handler.handle(words.get(1), words.get(2), words.subList(3, words.size()));
        } catch (RolledBack e) {
            return "refused\t" + e.getCause();
        } catch (Exception | LinkageError e) {
            return "error\t" + e;
        }
    }
}
