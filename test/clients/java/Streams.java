import java.io.BufferedReader;
import java.io.InputStreamReader;
import javax.jms.Connection;
import javax.jms.DeliveryMode;
import javax.jms.Destination;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import javax.jms.TextMessage;
import org.apache.activemq.ActiveMQConnectionFactory;

/**
 * Sends and receives streams of numbered messages, and never repeats a call that has failed.
 * test/clients/README.md describes the output.
 *
 * <p>Arguments: PRODUCER_URL CONSUMER_URL STREAM...
 */
public final class Streams {
    private static final int PACE_MS = 10;
    private static final int REPLY_TIMEOUT_MS = 5000;
    private static volatile boolean sending = true;

    private final String name;
    private final String producerUrl;
    private final String consumerUrl;

    private interface Step {
        void run(int number) throws JMSException;
    }

    private Streams(String name, String producerUrl, String consumerUrl) {
        this.name = name;
        this.producerUrl = producerUrl;
        this.consumerUrl = consumerUrl;
    }

    public static void main(String[] args) throws Exception {
        for (int i = 2; i < args.length; i++) {
            new Streams(args[i], args[0], args[1]).start();
        }
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        while (in.readLine() != null) {
            sending = false;
        }
        System.exit(0);
    }

    private void start() throws JMSException {
        switch (name) {
            case "auto", "async", "topic" -> stream(Session.AUTO_ACKNOWLEDGE, DeliveryMode.PERSISTENT);
            case "non-persistent" -> stream(Session.AUTO_ACKNOWLEDGE, DeliveryMode.NON_PERSISTENT);
            case "client" -> stream(Session.CLIENT_ACKNOWLEDGE, DeliveryMode.PERSISTENT);
            case "transacted" -> stream(Session.SESSION_TRANSACTED, DeliveryMode.PERSISTENT);
            case "request" -> requests(DeliveryMode.PERSISTENT);
            case "non-persistent-request" -> requests(DeliveryMode.NON_PERSISTENT);
            default -> throw new IllegalArgumentException("unknown stream " + name);
        }
    }

    private void say(String event, Object value) {
        System.out.println(name + " " + event + " " + value);
    }

    private Session open(String url, int mode) throws JMSException {
        ActiveMQConnectionFactory factory = new ActiveMQConnectionFactory(url);
        factory.setUseAsyncSend(name.equals("async"));
        Connection connection = factory.createConnection();
        connection.setExceptionListener(e -> say("failed", e));
        connection.start();
        return connection.createSession(mode == Session.SESSION_TRANSACTED, mode);
    }

    private void stream(int mode, int deliveryMode) throws JMSException {
        Session in = open(consumerUrl, mode);
        Session out = open(producerUrl, mode);
        Destination destination = name.equals("topic") ? in.createTopic(name) : in.createQueue(name);
        in.createConsumer(destination).setMessageListener(m -> {
            try {
                Thread.sleep(PACE_MS / 2); // the consumer often holds a message when the broker changes
                if (mode == Session.SESSION_TRANSACTED) {
                    in.commit();
                } else if (mode == Session.CLIENT_ACKNOWLEDGE) {
                    m.acknowledge();
                }
                say("got", ((TextMessage) m).getText());
            } catch (JMSException | InterruptedException e) {
                say("failed", e);
            }
        });
        MessageProducer producer = out.createProducer(destination);
        producer.setDeliveryMode(deliveryMode);
        repeat(number -> {
            producer.send(out.createTextMessage(Integer.toString(number)));
            if (mode == Session.SESSION_TRANSACTED) {
                out.commit();
            }
        });
    }

    /** Sends one request at a time to a service, which replies to a temporary queue. */
    private void requests(int deliveryMode) throws JMSException {
        Session service = open(consumerUrl, Session.AUTO_ACKNOWLEDGE);
        MessageProducer replier = service.createProducer(null);
        replier.setDeliveryMode(deliveryMode);
        service.createConsumer(service.createQueue(name)).setMessageListener(m -> {
            try {
                replier.send(m.getJMSReplyTo(), service.createTextMessage(((TextMessage) m).getText()));
                say("served", ((TextMessage) m).getText());
            } catch (JMSException e) {
                say("failed", e);
            }
        });
        Session caller = open(producerUrl, Session.AUTO_ACKNOWLEDGE);
        Destination replyTo = caller.createTemporaryQueue();
        MessageConsumer replies = caller.createConsumer(replyTo);
        MessageProducer requester = caller.createProducer(caller.createQueue(name));
        requester.setDeliveryMode(deliveryMode);
        repeat(number -> {
            Message request = caller.createTextMessage(Integer.toString(number));
            request.setJMSReplyTo(replyTo);
            requester.send(request);
            TextMessage reply = (TextMessage) replies.receive(REPLY_TIMEOUT_MS);
            say(reply == null ? "unanswered" : "got", reply == null ? number : reply.getText());
        });
    }

    private void repeat(Step step) {
        new Thread(() -> {
            try {
                int number = 0;
                while (sending) {
                    step.run(++number);
                    Thread.sleep(PACE_MS);
                }
                say("ended", number);
            } catch (JMSException | InterruptedException e) {
                say("failed", e);
            }
        }).start();
    }
}
