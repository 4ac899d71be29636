import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import javax.jms.Connection;
import javax.jms.DeliveryMode;
import javax.jms.JMSException;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import javax.jms.TextMessage;
import javax.jms.TransactionRolledBackException;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.command.ActiveMQDestination;
import org.apache.activemq.command.ActiveMQTopic;

/**
 * Sends numbered messages through a cluster and an ActiveMQ that is bridged to it, and prints one record for each event.
 * The arguments are the URLs of the cluster and of the ActiveMQ.
 *
 * <p>The program sends until its input ends. The consumers then finish their work. Last, the program empties every
 * queue, subscription and dead letter queue, and records what it finds.
 *
 * <p>A record is "EVENT FLOW NUMBER READER". The Go test describes the events.
 */
public class Accounting {
    /** Message 0 is a probe. A producer repeats it until its consumers receive it, so their subscriptions are in place. */
    static final int PROBE = 0;
    static final int POISON_EVERY = 50;
    static final int BATCH = 5;
    static final long PAUSE_MS = 10;
    static final long IDLE_MS = 10_000;

    /** How a reader acknowledges. REJECTING rolls back poison messages, and ABSENT reads only at the end. */
    enum Mode { AUTO, CLIENT, TRANSACTED, REJECTING, ABSENT }

    /** A reader must get each message of its flow. A reader of a topic is a durable subscription. */
    record Reader(String name, String url, String source, Mode mode) { }

    record Flow(String name, String url, String target, boolean transacted, long timeToLive, Reader... readers) { }

    interface Task {
        void run() throws Exception;
    }

    static volatile boolean sending = true;

    static List<Flow> flows(String cluster, String activemq) {
        return List.of(
            new Flow("auto", cluster, "auto", false, 0, new Reader("cluster", cluster, "auto", Mode.AUTO)),
            new Flow("client", cluster, "client", false, 0, new Reader("cluster", cluster, "client", Mode.CLIENT)),
            new Flow("transacted", cluster, "transacted", true, 0, new Reader("cluster", cluster, "transacted", Mode.TRANSACTED)),
            new Flow("expiring", cluster, "expiring", false, 1000, new Reader("cluster", cluster, "expiring", Mode.ABSENT)),
            new Flow("outbound", cluster, "outbound", false, 0, new Reader("activemq", activemq, "outbound", Mode.CLIENT)),
            new Flow("inbound", activemq, "inbound", false, 0, new Reader("cluster", cluster, "inbound", Mode.TRANSACTED)),
            new Flow("topic", cluster, "topic://prices", false, 0,
                new Reader("cluster", cluster, "topic://prices", Mode.CLIENT),
                new Reader("offline", cluster, "topic://prices", Mode.ABSENT),
                new Reader("activemq", activemq, "topic://prices", Mode.CLIENT)),
            new Flow("virtual", cluster, "topic://VirtualTopic.orders", false, 0,
                new Reader("a", cluster, "Consumer.a.VirtualTopic.orders", Mode.REJECTING),
                new Reader("b", cluster, "Consumer.b.VirtualTopic.orders", Mode.REJECTING),
                new Reader("offline", cluster, "Consumer.offline.VirtualTopic.orders", Mode.ABSENT)));
    }

    public static void main(String[] args) throws Exception {
        List<Flow> flows = flows(args[0], args[1]);
        List<Thread> threads = new ArrayList<>();
        for (Flow flow : flows) {
            List<CountDownLatch> probed = new ArrayList<>();
            for (Reader reader : flow.readers()) {
                print(reader.mode() == Mode.ABSENT ? "absent" : "present", flow.name(), 0, reader.name());
                new Subscriber(flow.name(), reader).close(); // creates the queue or the durable subscription
                if (reader.mode() != Mode.ABSENT) {
                    CountDownLatch latch = new CountDownLatch(1);
                    probed.add(latch);
                    threads.add(start(() -> consume(flow, reader, latch)));
                }
            }
            threads.add(start(() -> produce(flow, probed)));
        }
        System.in.readAllBytes();
        sending = false;
        join(threads);

        for (Flow flow : flows) {
            for (Reader reader : flow.readers()) {
                threads.add(start(() -> empty("pending", flow.name(), reader)));
            }
        }
        join(threads);
        threads.add(start(() -> empty("dead", "dlq", new Reader("cluster", args[0], "ActiveMQ.DLQ", Mode.AUTO))));
        threads.add(start(() -> empty("dead", "dlq", new Reader("activemq", args[1], "ActiveMQ.DLQ", Mode.AUTO))));
        join(threads);
        System.exit(0);
    }

    static Thread start(Task task) {
        Thread thread = new Thread(() -> {
            try {
                task.run();
            } catch (Exception e) {
                e.printStackTrace();
                System.exit(1);
            }
        });
        thread.start();
        return thread;
    }

    static void join(List<Thread> threads) throws InterruptedException {
        for (Thread thread : threads) {
            thread.join();
        }
    }

    static void print(String event, String flow, int number, String reader) {
        System.out.println(event + " " + flow + " " + number + " " + reader);
    }

    /** Prints a record for a received message, whose text is "FLOW NUMBER". */
    static void print(String event, TextMessage message, Reader reader) throws JMSException {
        if (number(message) != PROBE) {
            System.out.println(event + " " + message.getText() + " " + reader.name());
        }
    }

    static int number(TextMessage message) throws JMSException {
        return Integer.parseInt(message.getText().split(" ")[1]);
    }

    static ActiveMQDestination destination(String name) {
        return ActiveMQDestination.createDestination(name, ActiveMQDestination.QUEUE_TYPE);
    }

    static void produce(Flow flow, List<CountDownLatch> probed) throws Exception {
        Connection connection = new ActiveMQConnectionFactory(flow.url()).createConnection();
        Session session = connection.createSession(flow.transacted(), Session.AUTO_ACKNOWLEDGE);
        MessageProducer producer = session.createProducer(destination(flow.target()));
        producer.setDeliveryMode(DeliveryMode.PERSISTENT);
        producer.setTimeToLive(flow.timeToLive());
        for (CountDownLatch latch : probed) {
            while (!latch.await(200, TimeUnit.MILLISECONDS)) {
                send(flow, session, producer, PROBE, 1);
            }
        }
        int batch = flow.transacted() ? BATCH : 1;
        for (int first = 1; sending; first += batch) {
            String outcome = send(flow, session, producer, first, batch);
            for (int number = first; number < first + batch; number++) {
                print(outcome, flow.name(), number, "-");
            }
            Thread.sleep(PAUSE_MS * batch);
        }
        connection.close();
    }

    static String send(Flow flow, Session session, MessageProducer producer, int first, int count) throws JMSException {
        try {
            for (int number = first; number < first + count; number++) {
                producer.send(session.createTextMessage(flow.name() + " " + number));
            }
            if (flow.transacted()) {
                session.commit();
            }
            return "confirmed";
        } catch (TransactionRolledBackException e) {
            return "unconfirmed";
        }
    }

    static void consume(Flow flow, Reader reader, CountDownLatch probed) throws JMSException {
        try (Subscriber subscriber = new Subscriber(flow.name(), reader)) {
            for (boolean last = false; !last;) {
                last = !sending;
                for (TextMessage message = subscriber.receive(); message != null; message = subscriber.receive()) {
                    probed.countDown();
                    print(subscriber.settle(message), message, reader);
                }
            }
        }
    }

    static void empty(String event, String flow, Reader reader) throws JMSException {
        try (Subscriber subscriber = new Subscriber(flow, new Reader(reader.name(), reader.url(), reader.source(), Mode.AUTO))) {
            for (TextMessage message = subscriber.receive(); message != null; message = subscriber.receive()) {
                print(event, message, reader);
            }
        }
    }

    /** A subscriber is the connection of one reader. */
    static final class Subscriber implements AutoCloseable {
        private final Mode mode;
        private final Connection connection;
        private final Session session;
        private final MessageConsumer consumer;

        Subscriber(String flow, Reader reader) throws JMSException {
            mode = reader.mode();
            ActiveMQConnectionFactory factory = new ActiveMQConnectionFactory(reader.url());
            factory.getRedeliveryPolicy().setInitialRedeliveryDelay(1);
            factory.getRedeliveryPolicy().setRedeliveryDelay(1);
            connection = factory.createConnection();
            connection.setClientID(flow + "-" + reader.name());
            boolean transacted = mode == Mode.TRANSACTED || mode == Mode.REJECTING;
            session = connection.createSession(transacted, mode == Mode.CLIENT ? Session.CLIENT_ACKNOWLEDGE : Session.AUTO_ACKNOWLEDGE);
            ActiveMQDestination source = destination(reader.source());
            consumer = source instanceof ActiveMQTopic topic ? session.createDurableSubscriber(topic, flow) : session.createConsumer(source);
            connection.start();
        }

        TextMessage receive() throws JMSException {
            return (TextMessage) consumer.receive(IDLE_MS);
        }

        /** Acknowledges or rejects a message, and returns the event for the record. */
        String settle(TextMessage message) throws JMSException {
            if (mode == Mode.AUTO || mode == Mode.CLIENT) {
                message.acknowledge();
                return message.getJMSRedelivered() ? "redelivered" : "consumed";
            }
            if (mode == Mode.REJECTING && number(message) != PROBE && number(message) % POISON_EVERY == 0) {
                session.rollback();
                return "rejected";
            }
            try {
                session.commit();
                return "consumed";
            } catch (TransactionRolledBackException e) {
                return e.getMessage().contains("in doubt") ? "in-doubt" : "rolled-back";
            }
        }

        @Override
        public void close() throws JMSException {
            connection.close();
        }
    }
}
