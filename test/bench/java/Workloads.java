import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.LongStream;
import javax.jms.BytesMessage;
import javax.jms.Connection;
import javax.jms.ConnectionFactory;
import javax.jms.DeliveryMode;
import javax.jms.Destination;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Queue;
import javax.jms.Session;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.ActiveMQTopic;

/**
 * Runs the benchmark's Java workloads with ActiveMQ's client and its default settings. The only argument
 * is the file with the message bodies. Each workload starts with a line on standard input:
 *
 * <pre>URL NAME KIND CLIENTS SIZE WARM_UP_MILLIS TIME_MILLIS PATIENCE_MILLIS</pre>
 *
 * <p>A workload has three phases. The program prints one report after each phase, and reads a line before
 * it starts the next one:
 *
 * <ol>
 *   <li>It connects and runs the workload to warm up the JVMs: "ready".
 *   <li>It runs the workload again, and waits for the listeners: "done OPERATIONS MESSAGES".
 *   <li>It drains the queues and verifies the messages: "verified P50 P99 P999", in nanoseconds.
 * </ol>
 *
 * <p>If a message is lost or duplicated, the report is "mismatch REASON", and the program exits.
 */
public final class Workloads {
    /** The number of messages in the queue of each transacted session. */
    private static final int CIRCULATING = 10;

    /** The number of non-persistent messages by which a sender may be ahead of its slowest listener. */
    private static final int MAX_LEAD = 2000;

    private final ConnectionFactory factory;
    private final String prefix; // of the names of the destinations
    private final byte[] pool;
    private final int size;
    private final long patienceMillis;
    private final List<Connection> connections = new ArrayList<>();
    private final List<Operation> clients = new ArrayList<>();
    private final List<Backlog> backlogs = new ArrayList<>();
    private final List<Listener> listeners = new ArrayList<>();
    private final AtomicLong messages = new AtomicLong();

    /** One step of a client: a send, a transaction or a round trip. */
    private interface Operation {
        void run() throws JMSException;
    }

    /** Reports a lost or duplicated message. */
    private static final class Mismatch extends RuntimeException {
        private static final long serialVersionUID = 1L;

        Mismatch(String reason) {
            super(reason);
        }
    }

    /** The messages that were sent to a destination and not taken back by receive: their count, and the sum of their numbers. */
    private final class Backlog {
        private final String name;
        private final AtomicLong count = new AtomicLong();
        private final AtomicLong sum = new AtomicLong();

        Backlog(String name) {
            this.name = name;
        }

        void send(Session session, MessageProducer producer) throws JMSException {
            long number = ThreadLocalRandom.current().nextLong();
            producer.send(message(session, number));
            count.incrementAndGet();
            sum.addAndGet(number);
        }

        void receive(MessageConsumer consumer) throws JMSException {
            sum.addAndGet(-next(consumer, name).readLong());
            count.decrementAndGet();
        }

        void verify() throws JMSException {
            Session session = connect(Session.DUPS_OK_ACKNOWLEDGE);
            MessageConsumer consumer = session.createConsumer(session.createQueue(name));
            while (count.get() > 0) {
                receive(consumer);
            }
            if (sum.get() != 0) {
                throw new Mismatch("the count of " + name + " is right, but the checksum is not");
            }
            session.close();
        }
    }

    /** A message listener that must receive every message of a backlog. */
    private final class Listener {
        private final Backlog sent;
        private final AtomicLong count = new AtomicLong();
        private final AtomicLong sum = new AtomicLong();

        Listener(Backlog sent, Destination from) throws JMSException {
            this.sent = sent;
            connect(Session.AUTO_ACKNOWLEDGE).createConsumer(from).setMessageListener(message -> {
                try {
                    sum.addAndGet(((BytesMessage) message).readLong());
                    count.incrementAndGet();
                } catch (JMSException e) {
                    e.printStackTrace(); // await reports the missing message
                }
            });
        }

        /** Waits until the listener lacks at most the given number of messages. */
        void await(int lead) {
            long seen = -1;
            long deadline = 0;
            for (long received = count.get(); sent.count.get() - received > lead; received = count.get()) {
                if (received != seen) {
                    seen = received;
                    deadline = System.nanoTime() + patienceMillis * 1_000_000;
                } else if (System.nanoTime() - deadline > 0) {
                    throw new Mismatch("no message from " + sent.name + " for " + patienceMillis + " ms");
                }
                LockSupport.parkNanos(1_000_000);
            }
        }

        void verify() {
            if (count.get() != sent.count.get() || sum.get() != sent.sum.get()) {
                throw new Mismatch("the " + count + " messages from " + sent.name + " are not the " + sent.count + " sent ones");
            }
        }
    }

    private Workloads(String url, String name, byte[] pool, int size, long patienceMillis) {
        this.factory = new ActiveMQConnectionFactory(url);
        this.prefix = name + ".";
        this.pool = pool;
        this.size = size;
        this.patienceMillis = patienceMillis;
    }

    public static void main(String[] args) {
        PrintStream reports = System.out;
        System.setOut(System.err); // keeps the client's log out of the reports
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        try {
            byte[] pool = Files.readAllBytes(Path.of(args[0]));
            for (String line = in.readLine(); line != null; line = in.readLine()) {
                String[] words = line.split(" ");
                Workloads workload = new Workloads(words[0], words[1], pool, Integer.parseInt(words[4]), Long.parseLong(words[7]));
                workload.addClients(words[2], Integer.parseInt(words[3]));
                workload.run(Long.parseLong(words[5]), Long.parseLong(words[6]), reports, in);
            }
            System.exit(0);
        } catch (Exception e) {
            Throwable cause = e instanceof ExecutionException ? e.getCause() : e;
            if (cause instanceof Mismatch) {
                reports.println("mismatch " + cause.getMessage());
            } else {
                cause.printStackTrace();
            }
            System.exit(1);
        }
    }

    private void addClients(String kind, int n) throws JMSException {
        switch (kind) {
            case "send" -> addSenders(n);
            case "fill" -> addProducers(n);
            case "commit" -> addTransactors(n);
            case "request" -> addRequesters(n, DeliveryMode.PERSISTENT);
            case "request-np" -> addRequesters(n, DeliveryMode.NON_PERSISTENT);
            case "stream" -> addStream(new ActiveMQQueue(prefix + 0), n);
            case "topic" -> addStream(new ActiveMQTopic(prefix + 0), n);
            case "connect" -> addConnectors(n);
            default -> throw new IllegalArgumentException("unknown kind of workload: " + kind);
        }
    }

    private void run(long warmUpMillis, long millis, PrintStream reports, BufferedReader in) throws Exception {
        ExecutorService threads = Executors.newFixedThreadPool(clients.size());
        repeat(threads, warmUpMillis);
        messages.set(0);
        report(reports, in, "ready");

        long[] latencies = repeat(threads, millis);
        // With several listeners, each delivery counts.
        report(reports, in, "done " + (long) latencies.length * Math.max(1, listeners.size()) + " " + messages.get());
        threads.shutdown();

        // New consumers also receive any message whose acknowledgement a commit lost.
        closeConnections();
        listeners.forEach(Listener::verify);
        for (Backlog backlog : backlogs) {
            backlog.verify();
        }
        closeConnections();
        Arrays.sort(latencies);
        long total = latencies.length;
        reports.println("verified " + latencies[(int) (total / 2)] + " " + latencies[(int) (total * 99 / 100)]
                + " " + latencies[(int) (total * 999 / 1000)]);
    }

    private static void report(PrintStream reports, BufferedReader in, String line) throws Exception {
        reports.println(line);
        if (in.readLine() == null) {
            throw new IllegalStateException("the benchmark has ended");
        }
    }

    /** Runs each client in a loop for the given time, waits for the listeners, and returns the duration of each operation. */
    private long[] repeat(ExecutorService threads, long millis) throws InterruptedException, ExecutionException {
        long end = System.nanoTime() + millis * 1_000_000;
        List<Callable<long[]>> loops = new ArrayList<>();
        for (Operation client : clients) {
            loops.add(() -> {
                LongStream.Builder durations = LongStream.builder();
                for (long began = System.nanoTime(); began - end < 0; began = System.nanoTime()) {
                    client.run();
                    durations.add(System.nanoTime() - began);
                }
                return durations.build().toArray();
            });
        }
        List<long[]> all = new ArrayList<>();
        for (Future<long[]> loop : threads.invokeAll(loops)) {
            all.add(loop.get());
        }
        listeners.forEach(listener -> listener.await(0));
        return all.stream().flatMapToLong(Arrays::stream).toArray();
    }

    /** Returns the backlog of a queue that is drained after the measurement. */
    private Backlog addBacklog(int number) {
        backlogs.add(new Backlog(prefix + number));
        return backlogs.getLast();
    }

    /** Adds senders of persistent messages to one queue, and one listener. */
    private void addSenders(int n) throws JMSException {
        Backlog backlog = new Backlog(prefix + 0);
        listeners.add(new Listener(backlog, new ActiveMQQueue(backlog.name)));
        for (int i = 0; i < n; i++) {
            addProducer(backlog);
        }
    }

    /** Adds one sender of non-persistent messages, and n listeners. The client does not wait for confirmations. */
    private void addStream(Destination to, int n) throws JMSException {
        Backlog backlog = new Backlog(to.toString());
        for (int i = 0; i < n; i++) {
            listeners.add(new Listener(backlog, to));
        }
        Session session = connect(Session.AUTO_ACKNOWLEDGE);
        MessageProducer producer = session.createProducer(to);
        producer.setDeliveryMode(DeliveryMode.NON_PERSISTENT);
        clients.add(() -> {
            backlog.send(session, producer);
            listeners.forEach(listener -> listener.await(MAX_LEAD));
        });
    }

    /** Adds senders that open a connection for each message, like Spring's JmsTemplate without a pool. */
    private void addConnectors(int n) {
        Backlog backlog = addBacklog(0);
        for (int i = 0; i < n; i++) {
            clients.add(() -> {
                Connection connection = factory.createConnection();
                try {
                    Session session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
                    backlog.send(session, session.createProducer(session.createQueue(backlog.name)));
                } finally {
                    connection.close();
                }
            });
        }
    }

    /** Adds producers that share four queues. The client waits for the confirmation of each persistent message. */
    private void addProducers(int n) throws JMSException {
        for (int i = 0; i < n; i++) {
            addProducer(i < 4 ? addBacklog(i) : backlogs.get(i % 4));
        }
    }

    private void addProducer(Backlog backlog) throws JMSException {
        Session session = connect(Session.AUTO_ACKNOWLEDGE);
        MessageProducer producer = session.createProducer(session.createQueue(backlog.name));
        clients.add(() -> backlog.send(session, producer));
    }

    /** Adds clients that each receive from their own queue, send to it and commit. */
    private void addTransactors(int n) throws JMSException {
        for (int i = 0; i < n; i++) {
            Backlog backlog = addBacklog(i);
            Session session = connect(Session.SESSION_TRANSACTED);
            Queue queue = session.createQueue(backlog.name);
            MessageProducer producer = session.createProducer(queue);
            for (int k = 0; k < CIRCULATING; k++) {
                backlog.send(session, producer);
            }
            session.commit();
            MessageConsumer consumer = session.createConsumer(queue);
            clients.add(() -> {
                backlog.receive(consumer);
                backlog.send(session, producer);
                session.commit();
            });
        }
    }

    /** Adds requesters, each with a responder, a queue for requests and a queue for replies. */
    private void addRequesters(int n, int deliveryMode) throws JMSException {
        for (int i = 0; i < n; i++) {
            Session session = connect(Session.AUTO_ACKNOWLEDGE);
            Queue requests = session.createQueue(prefix + 2 * i);
            Queue replies = session.createQueue(prefix + (2 * i + 1));
            addResponder(requests, deliveryMode);
            MessageProducer producer = session.createProducer(requests);
            producer.setDeliveryMode(deliveryMode);
            MessageConsumer consumer = session.createConsumer(replies);
            clients.add(() -> {
                long number = ThreadLocalRandom.current().nextLong();
                Message request = message(session, number);
                request.setJMSReplyTo(replies);
                producer.send(request);
                if (next(consumer, replies.getQueueName()).readLong() != number) {
                    throw new Mismatch("a reply belongs to another request");
                }
            });
        }
    }

    private void addResponder(Queue requests, int deliveryMode) throws JMSException {
        Session session = connect(Session.AUTO_ACKNOWLEDGE);
        MessageProducer producer = session.createProducer(null);
        producer.setDeliveryMode(deliveryMode);
        session.createConsumer(requests).setMessageListener(request -> {
            try {
                producer.send(request.getJMSReplyTo(), message(session, ((BytesMessage) request).readLong()));
            } catch (JMSException e) {
                e.printStackTrace(); // the requester reports the missing reply
            }
        });
    }

    /** Returns a session on a new connection. */
    private Session connect(int mode) throws JMSException {
        Connection connection = factory.createConnection();
        connections.add(connection);
        connection.start();
        return connection.createSession(mode == Session.SESSION_TRANSACTED, mode);
    }

    private void closeConnections() throws JMSException {
        for (Connection connection : connections) {
            connection.close();
        }
        connections.clear();
    }

    /** Returns a message whose body starts with the number. */
    private Message message(Session session, long number) throws JMSException {
        BytesMessage message = session.createBytesMessage();
        message.writeLong(number);
        message.writeBytes(pool, ThreadLocalRandom.current().nextInt(pool.length - size + 1), size - Long.BYTES);
        messages.incrementAndGet();
        return message;
    }

    private BytesMessage next(MessageConsumer consumer, String queue) throws JMSException {
        Message message = consumer.receive(patienceMillis);
        if (message == null) {
            throw new Mismatch("no message from " + queue + " for " + patienceMillis + " ms");
        }
        return (BytesMessage) message;
    }
}
