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
import java.util.stream.LongStream;
import javax.jms.BytesMessage;
import javax.jms.Connection;
import javax.jms.ConnectionFactory;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Queue;
import javax.jms.Session;
import org.apache.activemq.ActiveMQConnectionFactory;

/**
 * Runs workload h, i or j of the benchmark with ActiveMQ's client and its default settings.
 *
 * <pre>Workloads URL WORKLOAD CLIENTS BODY_FILE SIZE TIME_MILLIS PATIENCE_MILLIS</pre>
 *
 * <p>The program has three phases. It prints one report after each phase, and reads a line before it
 * starts the next one:
 *
 * <ol>
 *   <li>It connects and runs the workload to warm up the JVMs: "ready".
 *   <li>It runs the workload again: "done OPERATIONS MESSAGES".
 *   <li>It drains the queues and verifies the messages: "verified P50 P99 P999", in nanoseconds.
 * </ol>
 *
 * <p>If a message is lost or duplicated, the report is "mismatch REASON".
 */
public final class Workloads {
    /** The number of messages in the queue of each connection in workload i. */
    private static final int CIRCULATING = 10;

    private static final long MAX_WARM_UP_MILLIS = 20_000;

    private final ConnectionFactory factory;
    private final byte[] pool;
    private final int size;
    private final long patienceMillis;
    private final List<Connection> connections = new ArrayList<>();
    private final List<Operation> clients = new ArrayList<>();
    private final List<Backlog> backlogs = new ArrayList<>();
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

    /** The messages that a queue must contain: their count, and the sum of their numbers. */
    private final class Backlog {
        private final String name;
        private final AtomicLong count = new AtomicLong();
        private final AtomicLong sum = new AtomicLong();

        Backlog(String name) {
            this.name = name;
            backlogs.add(this);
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

    private Workloads(String url, byte[] pool, int size, long patienceMillis) {
        this.factory = new ActiveMQConnectionFactory(url);
        this.pool = pool;
        this.size = size;
        this.patienceMillis = patienceMillis;
    }

    public static void main(String[] args) {
        PrintStream reports = System.out;
        System.setOut(System.err); // keeps the client's log out of the reports
        try {
            new Workloads(args[0], Files.readAllBytes(Path.of(args[3])), Integer.parseInt(args[4]), Long.parseLong(args[6]))
                    .run(args[1], Integer.parseInt(args[2]), Long.parseLong(args[5]), reports);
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

    private void run(String workload, int n, long millis, PrintStream reports) throws Exception {
        switch (workload) {
            case "h" -> addProducers(n);
            case "i" -> addTransactors(n);
            case "j" -> addRequesters(n);
            default -> throw new IllegalArgumentException("workload " + workload + " is not one of h, i, j");
        }
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        ExecutorService threads = Executors.newFixedThreadPool(n);
        repeat(threads, Math.min(millis, MAX_WARM_UP_MILLIS));
        messages.set(0);
        report(reports, in, "ready");

        long[] latencies = repeat(threads, millis);
        report(reports, in, "done " + latencies.length + " " + messages.get());

        // New consumers also receive any message whose acknowledgement a commit lost.
        closeConnections();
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

    /** Runs each client in a loop for the given time, and returns the duration of each operation. */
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
        return all.stream().flatMapToLong(Arrays::stream).toArray();
    }

    /** Adds producers that share four queues. The client waits for the confirmation of each persistent message. */
    private void addProducers(int n) throws JMSException {
        for (int i = 0; i < n; i++) {
            Backlog backlog = i < 4 ? new Backlog("h." + i) : backlogs.get(i % 4);
            Session session = connect(Session.AUTO_ACKNOWLEDGE);
            MessageProducer producer = session.createProducer(session.createQueue(backlog.name));
            clients.add(() -> backlog.send(session, producer));
        }
    }

    /** Adds clients that each receive from their own queue, send to it and commit. */
    private void addTransactors(int n) throws JMSException {
        for (int i = 0; i < n; i++) {
            Backlog backlog = new Backlog("i." + i);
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
    private void addRequesters(int n) throws JMSException {
        for (int i = 0; i < n; i++) {
            Session session = connect(Session.AUTO_ACKNOWLEDGE);
            Queue requests = session.createQueue("j." + 2 * i);
            Queue replies = session.createQueue("j." + (2 * i + 1));
            addResponder(requests);
            MessageProducer producer = session.createProducer(requests);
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

    private void addResponder(Queue requests) throws JMSException {
        Session session = connect(Session.AUTO_ACKNOWLEDGE);
        MessageProducer producer = session.createProducer(null);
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
