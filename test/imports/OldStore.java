import java.io.File;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import javax.transaction.xa.XAResource;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.ActiveMQXAConnectionFactory;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.command.ActiveMQBytesMessage;
import org.apache.activemq.command.ActiveMQDestination;
import org.apache.activemq.command.ActiveMQMapMessage;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.ActiveMQTextMessage;
import org.apache.activemq.command.ActiveMQTopic;
import org.apache.activemq.command.XATransactionId;
import org.apache.activemq.store.PersistenceAdapter;
import org.apache.activemq.store.kahadb.FilteredKahaDBPersistenceAdapter;
import org.apache.activemq.store.kahadb.KahaDBPersistenceAdapter;
import org.apache.activemq.store.kahadb.MultiKahaDBPersistenceAdapter;
import org.apache.activemq.util.IntrospectionSupport;

/**
 * Writes and serves stores with a real ActiveMQ. It names no JMS type, so it compiles with javax and jakarta.
 *
 * <pre>
 *   OldStore write FORMAT DIR ROUNDS   runs the workload
 *   OldStore busy FORMAT DIR ROUNDS    the same, and then sends and receives until it is killed
 *   OldStore bulk FORMAT DIR COUNT     sends messages of 1 KiB to one queue
 *   OldStore serve FORMAT DIR 0        only opens the store
 * </pre>
 *
 * Each prints "ready" and the broker's URL, restarts the broker for each byte of its standard input,
 * and stops it at the end of that input.
 */
public final class OldStore {
    private static final long DECADES = 50L * 365 * 86_400_000;
    private static final int TRANSACTED = 0;
    private static final int INDIVIDUAL = 4;
    private static final int PERSISTENT = 2;
    private static final String[] QUEUES = {"orders", "orders.eu", "gr\u00fc\u00dfe.\ud83d\ude00"};

    private final String format;
    private final File dir;
    private final Random random = new Random(1);
    private boolean small = true;
    private BrokerService broker;
    private ActiveMQConnection connection;
    private String url;
    private String clientId = "app:1";
    private int number;

    private OldStore(String format, File dir) {
        this.format = format;
        this.dir = dir;
    }

    public static void main(String[] args) {
        try {
            OldStore store = new OldStore(args[1], new File(args[2]));
            store.run(args[0], Integer.parseInt(args[3]));
            Runtime.getRuntime().halt(0);
        } catch (Exception e) {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    private void run(String mode, int count) throws Exception {
        small = !mode.equals("bulk");
        if (mode.equals("serve")) {
            clientId = "server";
        }
        start(mode.equals("write") || mode.equals("busy"));
        if (mode.equals("bulk")) {
            bulk(count);
        } else if (!mode.equals("serve")) {
            workload(count, mode.equals("busy"));
        }
        for (int i = 0; mode.equals("busy"); i++) {
            if (i == 3) {
                System.out.println("ready " + url);
            }
            send(new ActiveMQQueue("busy"), 5, true);
            receive(new ActiveMQQueue("busy"), null, 3, true);
        }
        System.out.println("ready " + url);
        while (System.in.read() >= 0) {
            stop();
            start(false);
            System.out.println("ready " + url);
        }
        stop();
    }

    private PersistenceAdapter adapter(boolean eager) throws Exception {
        Map<String, Object> options = new HashMap<>();
        PersistenceAdapter adapter;
        if (format.startsWith("leveldb")) {
            adapter = (PersistenceAdapter) Class.forName("org.apache.activemq.leveldb.LevelDBStore").getConstructor().newInstance();
            boolean other = format.equals("leveldb-native");
            options.put("indexFactory", other ? "org.fusesource.leveldbjni.JniDBFactory" : "org.iq80.leveldb.impl.Iq80DBFactory");
            options.put("logCompression", other ? "snappy" : "none");
            options.put("sync", "false");
            if (small) {
                options.putAll(Map.of("logSize", "65536", "indexWriteBufferSize", "16384"));
            }
        } else {
            adapter = new KahaDBPersistenceAdapter();
            options.put("journalDiskSyncStrategy", "never");
            if (small) {
                String interval = eager ? "100" : "3600000";
                options.putAll(Map.of("journalMaxFileLength", "65536", "checkpointInterval", interval, "cleanupInterval", interval,
                        "compactAcksAfterNoGC", "1", "compactAcksIgnoresStoreGrowth", "true"));
            }
        }
        IntrospectionSupport.setProperties(adapter, options);
        if (!options.isEmpty()) {
            throw new IllegalArgumentException("unknown options " + options);
        }
        if (format.equals("mkahadb")) {
            FilteredKahaDBPersistenceAdapter each = new FilteredKahaDBPersistenceAdapter();
            each.setPerDestination(true);
            each.setPersistenceAdapter(adapter);
            MultiKahaDBPersistenceAdapter multi = new MultiKahaDBPersistenceAdapter();
            multi.setDirectory(new File(dir, format));
            multi.setJournalMaxFileLength(65536);
            multi.setFilteredPersistenceAdapters(new ArrayList<>(List.of(each)));
            return multi;
        }
        adapter.setDirectory(new File(dir, format));
        return adapter;
    }

    private void start(boolean eager) throws Exception {
        broker = new BrokerService();
        broker.setUseJmx(false);
        broker.setUseShutdownHook(false);
        broker.setDataDirectoryFile(dir);
        broker.setPersistenceAdapter(adapter(eager));
        broker.setSchedulerSupport(small);
        if (small) {
            IntrospectionSupport.setProperty(broker.getJobSchedulerStore(), "journalMaxFileLength", "65536");
        }
        var connector = broker.addConnector("tcp://127.0.0.1:0");
        broker.start();
        url = "tcp://127.0.0.1:" + connector.getServer().getSocketAddress().getPort();
        connection = (ActiveMQConnection) new ActiveMQConnectionFactory(url + "?jms.watchTopicAdvisories=false").createConnection();
        connection.setClientID(clientId);
        connection.start();
    }

    private void stop() throws Exception {
        connection.close();
        broker.stop();
        broker.waitUntilStopped();
    }

    private void workload(int rounds, boolean busy) throws Exception {
        send(new ActiveMQQueue("pinned"), 2, true); // keeps the first journal file, which makes KahaDB compact
        var session = connection.createSession(false, INDIVIDUAL);
        for (String name : List.of("empty", "Consumer.idle.VirtualTopic.none", "Consumer.a.VirtualTopic.events", "Consumer.b.VirtualTopic.events")) {
            session.createConsumer(new ActiveMQQueue(name)).close();
        }
        session.createDurableSubscriber(new ActiveMQTopic("news.a"), "all").close();
        session.createDurableSubscriber(new ActiveMQTopic("news.b"), "even", "even = true", false).close();
        session.createDurableSubscriber(new ActiveMQTopic("news.>"), "wild:card").close();
        session.createDurableSubscriber(new ActiveMQTopic("VirtualTopic.events"), "events").close();
        session.createDurableSubscriber(new ActiveMQTopic("quiet"), "quiet").close();
        session.createDurableSubscriber(new ActiveMQTopic("ledger"), "ledger").close();
        schedule();
        rounds(rounds);
        delete("early");
        churn();
        stop();
        start(false); // from here on, only explicit checkpoints
        rounds(rounds);
        branches();
        broker.getPersistenceAdapter().checkpoint(false);
        if (!busy || !format.startsWith("leveldb")) { // ActiveMQ cannot replay a deletion from a LevelDB log
            delete("late");
        }
        rounds(2);
    }

    private void rounds(int count) throws Exception {
        for (int i = 0; i < count; i++) {
            for (String name : QUEUES) {
                send(new ActiveMQQueue(name), 6, true);
                send(new ActiveMQQueue(name), 2, false);
                receive(new ActiveMQQueue(name), null, 4, true);
            }
            receive(new ActiveMQQueue("orders"), null, 1, false);
            send(new ActiveMQQueue("orders,orders.eu"), 2, true); // two stores of an mKahaDB
            send(new ActiveMQTopic("news.a"), 4, true);
            send(new ActiveMQTopic("news.a"), 1, false);
            send(new ActiveMQTopic("news.b"), 4, true);
            send(new ActiveMQTopic("VirtualTopic.events"), 2, true);
            receive(new ActiveMQTopic("news.a"), "all", 3, true);
            receive(new ActiveMQQueue("Consumer.a.VirtualTopic.events"), null, 1, true);
        }
    }

    /** Deletes a queue and a subscription that have messages, and creates one of the queues again. */
    private void delete(String name) throws Exception {
        var session = connection.createSession(false, INDIVIDUAL);
        session.createDurableSubscriber(new ActiveMQTopic("news.a"), name).close();
        send(new ActiveMQTopic("news.a"), 3, true);
        session.unsubscribe(name);
        for (String queue : List.of("deleted." + name, "recreated." + name)) {
            send(new ActiveMQQueue(queue), 3, true);
            connection.destroyDestination(new ActiveMQQueue(queue));
        }
        send(new ActiveMQQueue("recreated." + name), 1, true);
    }

    /** Fills and empties journal files, so that ActiveMQ deletes and compacts them. */
    private void churn() throws Exception {
        ActiveMQQueue queue = new ActiveMQQueue("churn");
        for (int i = 0; i < 12; i++) {
            send(queue, 60, true);
            receive(queue, null, 60, true);
            if (i == 3) {
                receive(new ActiveMQQueue("pinned"), null, 1, true);
            }
            broker.getPersistenceAdapter().checkpoint(true);
        }
        if (format.startsWith("leveldb")) {
            // The store deletes unused logs every ten seconds.
            File[] logs = new File(dir, format).listFiles((parent, name) -> name.endsWith(".log"));
            for (int i = 0; i < 300 && Arrays.stream(logs).allMatch(File::exists); i++) {
                Thread.sleep(50);
            }
        } else {
            Thread.sleep(1500); // the compaction runs in the background and has no signal
        }
    }

    private void schedule() throws Exception {
        var session = connection.createSession(false, INDIVIDUAL);
        var producer = session.createProducer(new ActiveMQQueue("later"));
        for (int i = 0; i < 4; i++) {
            ActiveMQMessage m = message();
            m.setLongProperty("AMQ_SCHEDULED_DELAY", i < 2 ? DECADES + i : 1);
            if (i == 3) {
                m.setLongProperty("AMQ_SCHEDULED_PERIOD", DECADES);
                m.setIntProperty("AMQ_SCHEDULED_REPEAT", 3);
            }
            producer.send(m);
        }
        ActiveMQMessage m = message();
        m.setStringProperty("AMQ_SCHEDULED_CRON", "7 3 1 1 *");
        producer.send(m);
        session.close();
        receive(new ActiveMQQueue("later"), null, 2, true);
    }

    /** Leaves two prepared branches, and one that is committed. */
    private void branches() throws Exception {
        send(new ActiveMQQueue("xa.in"), 8, true);
        for (String name : List.of("done", "commit", "rollback")) {
            var xa = new ActiveMQXAConnectionFactory(url + "?jms.watchTopicAdvisories=false&jms.prefetchPolicy.all=0").createXAConnection();
            xa.start();
            var session = xa.createXASession();
            XATransactionId id = new XATransactionId();
            id.setFormatId(7);
            id.setGlobalTransactionId(name.getBytes(StandardCharsets.UTF_8));
            id.setBranchQualifier(new byte[] {0, -1});
            XAResource resource = session.getXAResource();
            resource.start(id, XAResource.TMNOFLAGS);
            var consumer = session.createConsumer(new ActiveMQQueue("xa.in"));
            for (int i = 0; i < 2; i++) {
                consumer.receive();
                session.createProducer(new ActiveMQQueue("xa.out")).send(message());
            }
            session.createProducer(new ActiveMQTopic("ledger")).send(message());
            resource.end(id, XAResource.TMSUCCESS);
            resource.prepare(id);
            if (name.equals("done")) {
                resource.commit(id, false);
            }
            xa.close();
        }
    }

    private ActiveMQMessage message() throws Exception {
        String text = "message " + ++number + " " + "\u00e4".repeat(random.nextInt(200));
        ActiveMQMessage m;
        if (number % 3 == 0) {
            ActiveMQBytesMessage bytes = new ActiveMQBytesMessage();
            bytes.writeUTF(text);
            m = bytes;
        } else if (number % 7 == 0) {
            ActiveMQMapMessage map = new ActiveMQMapMessage();
            map.setString("text", text);
            m = map;
        } else {
            ActiveMQTextMessage plain = new ActiveMQTextMessage();
            plain.setText(text);
            m = plain;
        }
        m.setIntProperty("number", number);
        m.setBooleanProperty("even", number % 2 == 0);
        m.setJMSCorrelationID("c" + number);
        m.setJMSType("type");
        m.setJMSReplyTo(new ActiveMQQueue("replies"));
        return m;
    }

    /** Sends in a transaction. A third of the committed batches use none. */
    private void send(ActiveMQDestination to, int count, boolean commit) throws Exception {
        boolean transacted = !commit || random.nextInt(3) > 0;
        var session = connection.createSession(transacted, transacted ? TRANSACTED : INDIVIDUAL);
        var producer = session.createProducer(to);
        for (int i = 0; i < count; i++) {
            producer.send(message(), PERSISTENT, random.nextInt(10), number % 5 == 0 ? DECADES : 0);
        }
        if (transacted && commit) {
            session.commit();
        }
        session.close();
    }

    private void receive(ActiveMQDestination from, String subscription, int count, boolean commit) throws Exception {
        boolean transacted = !commit || random.nextBoolean();
        var session = connection.createSession(transacted, transacted ? TRANSACTED : INDIVIDUAL);
        var consumer = subscription == null ? session.createConsumer(from) : session.createDurableSubscriber((ActiveMQTopic) from, subscription);
        for (int i = 0; i < count; i++) {
            var m = consumer.receive(60_000);
            if (m == null) {
                throw new IllegalStateException("no message in " + from);
            }
            m.acknowledge();
        }
        if (transacted && commit) {
            session.commit();
        }
        session.close();
    }

    private void bulk(int count) throws Exception {
        var session = connection.createSession(true, TRANSACTED);
        var producer = session.createProducer(new ActiveMQQueue("bulk"));
        byte[] body = new byte[1024];
        for (int i = 1; i <= count; i++) {
            random.nextBytes(body);
            ActiveMQBytesMessage m = new ActiveMQBytesMessage();
            m.writeBytes(body);
            producer.send(m);
            if (i % 1000 == 0 || i == count) {
                session.commit();
            }
        }
    }
}
