import java.io.ByteArrayOutputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collections;
import java.util.zip.GZIPOutputStream;
import javax.jms.*;
import javax.transaction.xa.XAResource;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.ActiveMQXAConnectionFactory;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.XATransactionId;
import org.apache.activemq.network.NetworkConnector;

/**
 * Records what ActiveMQ's client and broker say to each other, into one file for each kind of wire format. A file is
 * compressed by gzip and holds chunks: a byte (0 is from the client, 1 is from the broker), an int length, the bytes.
 */
public class Sessions {
    static final String CALM = "&wireFormat.maxInactivityDuration=0";

    public static void main(String[] args) throws Exception {
        Path dir = Path.of(args[0]);
        record(dir, "default", "?wireFormat.version=12", true);
        record(dir, "v12-loose", "?wireFormat.cacheEnabled=false&wireFormat.tightEncodingEnabled=false&wireFormat.stackTraceEnabled=false", true);
        record(dir, "v9-tight", "?wireFormat.version=9&wireFormat.cacheEnabled=false&wireFormat.stackTraceEnabled=false", false);
        record(dir, "v6-unsized", "?wireFormat.version=6&wireFormat.sizePrefixDisabled=true&wireFormat.stackTraceEnabled=false", false);
        record(dir, "v3-loose", "?wireFormat.version=3&wireFormat.tightEncodingEnabled=false&wireFormat.stackTraceEnabled=false", false);
        record(dir, "v1-small-cache", "?wireFormat.version=1&wireFormat.cacheSize=104&wireFormat.stackTraceEnabled=false", false);
        bridge(dir);
        System.exit(0);
    }

    static BrokerService broker(String name, String options) throws Exception {
        BrokerService b = new BrokerService();
        b.setBrokerName(name);
        b.setPersistent(false);
        b.setUseJmx(false);
        b.setUseShutdownHook(false);
        b.addConnector("tcp://127.0.0.1:0" + options);
        return b;
    }

    static void record(Path dir, String name, String options, boolean long_) throws Exception {
        BrokerService b = broker("recorded", options.contains("sizePrefixDisabled") ? "?wireFormat.sizePrefixDisabled=true" : "");
        b.start();
        Tap tap = new Tap(b.getTransportConnectors().get(0).getConnectUri().getPort());
        String url = "tcp://127.0.0.1:" + tap.port() + options + CALM;
        talk(url);
        if (long_) {
            talkMore(url);
            talkXA(url);
        }
        tap.save(dir.resolve("session-" + name + ".gz"));
        b.stop();
    }

    /** One message of each kind, with properties, through a queue. */
    static void talk(String url) throws Exception {
        Connection c = new ActiveMQConnectionFactory("user", "secret", url).createConnection();
        c.setClientID("client");
        c.start();
        Session s = c.createSession(true, Session.SESSION_TRANSACTED);
        Queue q = s.createQueue("orders");
        MessageProducer p = s.createProducer(q);
        BytesMessage bytes = s.createBytesMessage();
        bytes.writeBytes(new byte[] {0, 1, (byte) 0xff});
        MapMessage map = s.createMapMessage();
        map.setInt("int", -7);
        map.setString("text", "\0\u00e9\u20ac\ud834\udd1e");
        map.setBytes("bytes", new byte[] {1, 2});
        StreamMessage stream = s.createStreamMessage();
        stream.writeBoolean(true);
        stream.writeChar('\u20ac');
        stream.writeString("x".repeat(9000));
        TextMessage text = s.createTextMessage("gr\u00fc\u00dfe \ud834\udd1e");
        text.setJMSCorrelationID("");
        text.setJMSType("greeting");
        text.setJMSReplyTo(s.createTemporaryQueue());
        text.setStringProperty("JMSXGroupID", "g");
        text.setBooleanProperty("bool", true);
        text.setByteProperty("byte", (byte) -1);
        text.setShortProperty("short", (short) -2);
        text.setIntProperty("int", -3);
        text.setLongProperty("long", -4);
        text.setFloatProperty("float", 1.5f);
        text.setDoubleProperty("double", -2.5);
        text.setStringProperty("text", "\u00e9");
        text.setObjectProperty("map", Collections.singletonMap("key", Collections.singletonList("value")));
        Message[] all = {s.createMessage(), text, s.createTextMessage(), bytes, map, stream, s.createObjectMessage("object")};
        for (Message m : all) {
            p.send(m, DeliveryMode.PERSISTENT, 7, 600000);
        }
        s.commit();
        MessageConsumer consumer = s.createConsumer(q, "JMSPriority = 7");
        for (Message m : all) {
            consumer.receive();
        }
        s.rollback();
        for (Message m : all) {
            consumer.receive();
        }
        s.commit();
        c.close();
    }

    /** Durable subscriptions, browsers, pulls, poison, compression, advisories. */
    static void talkMore(String url) throws Exception {
        ActiveMQConnectionFactory f = new ActiveMQConnectionFactory(url + "&jms.useCompression=true&jms.prefetchPolicy.queuePrefetch=0"
            + "&jms.redeliveryPolicy.maximumRedeliveries=0&jms.producerWindowSize=10000&jms.useAsyncSend=true");
        ActiveMQConnection c = (ActiveMQConnection) f.createConnection();
        c.setClientID("more");
        c.start();
        Session s = c.createSession(false, Session.CLIENT_ACKNOWLEDGE);
        MessageConsumer advisories = s.createConsumer(s.createTopic("ActiveMQ.Advisory.Consumer.Topic.news,ActiveMQ.Advisory.Connection,ActiveMQ.Advisory.Queue"));
        MessageConsumer durable = s.createDurableSubscriber(s.createTopic("news"), "subscription", "region = 'north'", true);
        durable.close();
        s.unsubscribe("subscription");
        for (int i = 0; i < 3; i++) {
            advisories.receive(500);
        }
        Queue q = s.createQueue("more");
        MessageProducer p = s.createProducer(null);
        BytesMessage bytes = s.createBytesMessage();
        bytes.writeBytes(new byte[100]);
        for (Message m : new Message[] {s.createTextMessage("x".repeat(100)), bytes}) {
            p.send(q, m);
        }
        var e = s.createBrowser(q).getEnumeration();
        while (e.hasMoreElements()) {
            e.nextElement();
        }
        MessageConsumer consumer = s.createConsumer(q);
        consumer.receiveNoWait();
        s.recover(); // with no redelivery allowed, it goes to the dead letter queue
        consumer.receive(100).acknowledge();
        consumer.receiveNoWait();
        try {
            c.destroyDestination((ActiveMQQueue) q);
            throw new AssertionError("a queue with a consumer was deleted");
        } catch (JMSException refused) {
            // its response is wanted
        }
        consumer.close();
        c.destroyDestination((ActiveMQQueue) q);
        c.close();
    }

    static void talkXA(String url) throws Exception {
        XAConnection c = new ActiveMQXAConnectionFactory(url).createXAConnection();
        c.start();
        XASession s = c.createXASession();
        XAResource r = s.getXAResource();
        XATransactionId xid = new XATransactionId();
        xid.setFormatId(7);
        xid.setGlobalTransactionId(new byte[] {1, 2, (byte) 0x80});
        xid.setBranchQualifier(new byte[] {3});
        r.start(xid, XAResource.TMNOFLAGS);
        s.createProducer(s.createQueue("xa")).send(s.createTextMessage("prepared"));
        r.end(xid, XAResource.TMSUCCESS);
        r.prepare(xid);
        r.recover(XAResource.TMSTARTRSCAN);
        r.commit(xid, false);
        c.close();
    }

    /** A duplex bridge between two brokers, which passes one message. */
    static void bridge(Path dir) throws Exception {
        BrokerService far = broker("far", "");
        far.start();
        Tap tap = new Tap(far.getTransportConnectors().get(0).getConnectUri().getPort());
        Connection there = new ActiveMQConnectionFactory("vm://far?create=false").createConnection();
        there.setClientID("there");
        there.start();
        Session s = there.createSession(false, Session.AUTO_ACKNOWLEDGE);
        s.createDurableSubscriber(s.createTopic("news"), "subscription");
        BrokerService near = broker("near", "");
        NetworkConnector n = near.addNetworkConnector(new URI("static:(tcp://127.0.0.1:" + tap.port()
            + "?wireFormat.maxInactivityDuration=0&wireFormat.stackTraceEnabled=false)"));
        n.setDuplex(true);
        n.setSyncDurableSubs(true);
        n.setDynamicOnly(false);
        near.start();
        MessageConsumer consumer = s.createConsumer(s.createQueue("across"));
        Connection here = new ActiveMQConnectionFactory("vm://near?create=false").createConnection();
        Session t = here.createSession(false, Session.AUTO_ACKNOWLEDGE);
        t.createProducer(t.createQueue("across")).send(t.createTextMessage("hello"));
        if (consumer.receive(20000) == null) {
            throw new AssertionError("nothing came across");
        }
        there.close();
        here.close();
        near.stop();
        tap.save(dir.resolve("session-bridge.gz"));
        far.stop();
    }

    /** A tap passes connections on, one after the other, and remembers what went through. */
    static class Tap {
        final ServerSocket listener = new ServerSocket(0, 10, InetAddress.getLoopbackAddress());
        final ByteArrayOutputStream log = new ByteArrayOutputStream();
        final int target;

        Tap(int target) throws IOException {
            this.target = target;
            Thread t = new Thread(this::accept);
            t.setDaemon(true);
            t.start();
        }

        int port() {
            return listener.getLocalPort();
        }

        void accept() {
            while (true) {
                try {
                    Socket client = listener.accept();
                    Socket broker = new Socket(InetAddress.getLoopbackAddress(), target);
                    note(2, new byte[0], 0);
                    Thread t = new Thread(() -> copy(broker, client, 1));
                    t.start();
                    copy(client, broker, 0);
                    t.join();
                } catch (IOException | InterruptedException e) {
                    return;
                }
            }
        }

        void copy(Socket from, Socket to, int side) {
            byte[] b = new byte[65536];
            try (from; to) {
                InputStream in = from.getInputStream();
                OutputStream out = to.getOutputStream();
                for (int n = in.read(b); n >= 0; n = in.read(b)) {
                    note(side, b, n);
                    out.write(b, 0, n);
                }
            } catch (IOException e) {
                // the connection is over
            }
        }

        synchronized void note(int side, byte[] b, int n) throws IOException {
            DataOutputStream out = new DataOutputStream(log);
            out.writeByte(side);
            out.writeInt(n);
            out.write(b, 0, n);
        }

        synchronized void save(Path file) throws IOException {
            listener.close();
            try (OutputStream out = new GZIPOutputStream(Files.newOutputStream(file))) {
                log.writeTo(out);
            }
            System.out.println(file + ": " + log.size() + " bytes");
        }
    }
}
