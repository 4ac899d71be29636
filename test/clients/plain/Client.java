import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import javax.jms.Connection;
import javax.jms.ConnectionFactory;
import javax.jms.Destination;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import javax.jms.TextMessage;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.qpid.jms.JmsConnectionFactory;

/** A JMS application without a framework. After an exception, it closes its connection and opens another. */
final class Client {
    private static final int PACE_MS = 250;

    private final Application app;
    private final String role;
    private boolean connected;
    private BlockingQueue<JMSException> failures; // of the current connection

    Client(Application app) {
        this.app = app;
        role = app.name().substring(app.name().indexOf('-') + 1);
    }

    void run() throws InterruptedException {
        String[] urls = app.url().startsWith("tcp:") ? app.url().split(",") : new String[] {app.url()};
        while (true) {
            for (String url : urls) {
                connect(url.contains("amqp:") ? new JmsConnectionFactory(url) : new ActiveMQConnectionFactory(url));
            }
            app.waitBeforeRetry();
        }
    }

    private void connect(ConnectionFactory factory) throws InterruptedException {
        connected = false;
        try (Connection connection = factory.createConnection()) {
            work(connection);
        } catch (JMSException e) {
            if (connected) { // the number of failed attempts to connect only measures the pause
                app.say("exception", e);
            }
        }
    }

    private void work(Connection connection) throws JMSException, InterruptedException {
        String name = app.name();
        if (role.equals("durable")) {
            connection.setClientID(name);
        }
        failures = new LinkedBlockingQueue<>();
        connection.setExceptionListener(failures::add);
        connection.start();
        Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
        switch (role) {
            case "queue" -> receive(session.createConsumer(session.createQueue(name)));
            case "durable" -> receive(session.createDurableSubscriber(session.createTopic(name), name));
            case "topic" -> receive(session.createConsumer(session.createTopic(name)));
            case "sender" -> send(session, session.createQueue(name + ".out"), null);
            case "request" -> send(session, session.createQueue(name), listenForReplies(connection));
            default -> throw new IllegalArgumentException(name);
        }
    }

    private void ready() {
        connected = true;
        app.say("ready", "");
    }

    /** Processes messages until the connection fails. The session acknowledges each one when the listener has returned. */
    private void receive(MessageConsumer consumer) throws JMSException, InterruptedException {
        consumer.setMessageListener(message -> {
            try {
                app.say("got", app.process(message));
            } catch (JMSException | InterruptedException e) {
                app.say("failed", e);
            }
        });
        ready();
        throw failures.take();
    }

    private Destination listenForReplies(Connection connection) throws JMSException {
        Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
        Destination replies = session.createTemporaryQueue();
        session.createConsumer(replies).setMessageListener(reply -> {
            try {
                app.say("got", ((TextMessage) reply).getText());
            } catch (JMSException e) {
                app.say("exception", e);
            }
        });
        return replies;
    }

    private void send(Session session, Destination to, Destination replyTo) throws JMSException, InterruptedException {
        MessageProducer producer = session.createProducer(to);
        ready();
        while (true) {
            String key = app.name() + "/" + System.currentTimeMillis(); // differs from the keys of earlier processes
            Message message = session.createTextMessage(key);
            message.setJMSReplyTo(replyTo);
            producer.send(message);
            app.say("sent", key);
            app.useDatabase();
            Thread.sleep(PACE_MS);
        }
    }
}
