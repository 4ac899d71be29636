import java.util.concurrent.CountDownLatch;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.TextMessage;

/**
 * Runs applications with default settings side by side. The arguments are pairs of a name and a broker URL, and the name
 * selects the application. See ../README.md for the output.
 */
public record Application(String name, String url) {
    private static final int RETRY_MS = 1000;

    public static void main(String[] args) {
        for (int i = 0; i < args.length; i += 2) {
            var application = new Application(args[i], args[i + 1]);
            new Thread(application::run, application.name).start();
        }
    }

    private void run() {
        try {
            switch (name) {
                case "narayana" -> Narayana.move(this);
                case "atomikos" -> Atomikos.move(this);
                case "bean" -> Bean.deploy(this);
                default -> new Client(this).run();
            }
        } catch (Exception | LinkageError e) {
            say("failed", e);
        }
    }

    /** Returns the text of a message. */
    String process(Message message) throws JMSException, InterruptedException {
        useDatabase();
        return ((TextMessage) message).getText();
    }

    /** While the database is down, the application hangs until its process is killed. */
    void useDatabase() throws InterruptedException {
        if (System.getenv("DATABASE_DOWN") != null) {
            say("hangs", "");
            new CountDownLatch(1).await();
        }
    }

    void waitBeforeRetry() throws InterruptedException {
        Thread.sleep(RETRY_MS);
    }

    void say(String event, Object value) {
        System.out.println(name + " " + event + " " + value);
    }
}
