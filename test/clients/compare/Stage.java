package compare;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.function.BooleanSupplier;
import javax.jms.Connection;
import javax.jms.Destination;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import javax.jms.TextMessage;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.ActiveMQMessageConsumer;
import org.apache.activemq.ActiveMQSession;
import org.apache.activemq.command.ActiveMQDestination;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.command.ActiveMQQueue;
import org.apache.activemq.command.ActiveMQTopic;

/** What all parts of the comparison use. Each part has connections and destinations of its own. */
class Stage {
    static final long PATIENCE = 5000; // for what has to come
    static final long MOMENT = 300; // for what should not
    private static final long LONGEST = 60000; // part

    static String url;
    static String only;
    private static String name;
    private static MessageProducer ping;
    private static MessageConsumer pong;
    private static final List<Connection> open = new ArrayList<>();
    private static volatile Thread hangs; // what it says later belongs to no part

    interface Action {
        void run() throws Exception;
    }

    interface Question {
        Object ask() throws Exception;
    }

    /** Opens the connection for roundTrip, which outlives the parts. */
    static void begin() throws JMSException {
        Session s = auto(connect("jms.watchTopicAdvisories=false"));
        open.clear();
        Destination d = s.createQueue("round.trip");
        ping = s.createProducer(d);
        pong = s.createConsumer(d);
    }

    /** Passes a persistent message through the broker. That takes longer when the broker is slow. */
    static void roundTrip() throws JMSException {
        ping.send(new ActiveMQMessage());
        pong.receive(LONGEST);
    }

    /** Waits until the broker has read the earlier commands of a session's connection. */
    static void sync(Session s) throws JMSException {
        Session other = auto(((ActiveMQSession) s).getConnection());
        other.createConsumer(topic(".sync"));
        other.close();
    }

    /** Waits for a state of the client library, which offers no event for it. */
    private static void until(BooleanSupplier done) throws InterruptedException {
        while (!done.getAsBoolean()) {
            Thread.sleep(5);
        }
    }

    /** Waits until n messages are in a consumer's prefetch buffer. */
    static void prefetched(MessageConsumer k, int n) throws InterruptedException {
        until(() -> ((ActiveMQMessageConsumer) k).getMessageSize() >= n);
    }

    /** Waits until advisories have told a connection that temporary destinations exist, or are deleted. */
    static void advised(Session s, boolean exist, Destination... all) throws InterruptedException {
        ActiveMQConnection c = ((ActiveMQSession) s).getConnection();
        for (Destination d : all) {
            ActiveMQDestination a = (ActiveMQDestination) d;
            until(() -> !a.isTemporary() || !c.isWatchTopicAdvisories() || c.isDeleted(a) != exist);
        }
    }

    /** Excludes a connection that a part breaks from the cleanup, whose result would depend on timing. */
    static void abandon(Connection c) {
        open.remove(c);
    }

    /** Runs a part and ends what it leaves open. */
    static void part(String called, Action a) {
        if (!called.matches(only.isEmpty() ? ".*" : only)) {
            return;
        }
        name = called.replaceAll("[^a-z]+", "-");
        System.out.println("== " + called);
        Thread t = new Thread(() -> tries("it", a, ""));
        t.setDaemon(true);
        t.start();
        try {
            t.join(LONGEST);
        } catch (InterruptedException e) {
            throw new IllegalStateException(e);
        }
        if (t.isAlive()) {
            say("it", "hangs");
            hangs = t;
            t.interrupt();
        }
        for (Connection c : open) {
            close(c);
        }
        open.clear();
    }

    private static void close(Connection c) {
        try {
            c.close();
        } catch (JMSException e) {
            say("closing", e);
        }
    }

    static synchronized void say(String what, Object value) {
        if (Thread.currentThread() == hangs) {
            return;
        }
        System.out.println(clean(what + ": " + value));
    }

    /** Takes out what differs from run to run. */
    static String clean(String s) {
        return s.replaceAll("ID:[A-Za-z0-9.-]+-[0-9]+-[0-9]+-[0-9]+(:[0-9]+)*", "ID:…").replaceAll("(tcp://)?(127\\.0\\.0\\.1|localhost):[0-9]+", "HOST").replaceAll("[0-9]{12,}", "N")
            .replaceAll("JMSException: (Disposed due to prior exception|Broken pipe.*|Connection reset.*|Cannot send, channel has already failed.*|java.io.InterruptedIOException)", "JMSException: the connection has broken")
            .replaceAll("\\[B@[0-9a-f]+", "[B@\u2026").replace("\0", "NUL").replaceAll("[\\n\\r\\t]", " ");
    }

    /** Says how something ends. */
    static void tries(String what, Action a) {
        tries(what, a, "done");
    }

    private static void tries(String what, Action a, String done) {
        try {
            a.run();
            if (!done.isEmpty()) {
                say(what, done);
            }
        } catch (Throwable e) {
            say(what, thrown(e));
        }
    }

    static String thrown(Throwable e) {
        return e.getClass().getName() + ": " + e.getMessage();
    }

    /** Says the answer to a question. */
    static void asks(String what, Question q) {
        try {
            say(what, q.ask());
        } catch (Throwable e) {
            say(what, thrown(e));
        }
    }

    static String with(String options) {
        return options.isEmpty() ? url : url + (url.contains("?") ? "&" : "?") + options;
    }

    /** A connection that is not started, and has no client id. */
    static ActiveMQConnection idle(String options) throws JMSException {
        Connection c = new ActiveMQConnectionFactory("somebody", "", with(options)).createConnection();
        open.add(c);
        return (ActiveMQConnection) c;
    }

    static ActiveMQConnection connect(String options) throws JMSException {
        ActiveMQConnection c = idle(options);
        c.start();
        return c;
    }

    static ActiveMQConnection connect() throws JMSException {
        return connect("");
    }

    static ActiveMQConnection client(String id) throws JMSException {
        ActiveMQConnection c = idle("");
        c.setClientID(id);
        c.start();
        return c;
    }

    static Session auto(Connection c) throws JMSException {
        return c.createSession(false, Session.AUTO_ACKNOWLEDGE);
    }

    static Session mode(Connection c, int mode) throws JMSException {
        return c.createSession(mode == Session.SESSION_TRANSACTED, mode);
    }

    /** A session of a connection of its own. */
    static Session session() throws JMSException {
        return auto(connect());
    }

    static ActiveMQQueue queue(String options) {
        return new ActiveMQQueue("compare." + name + options);
    }

    static ActiveMQQueue queue() {
        return queue("");
    }

    static ActiveMQTopic topic(String options) {
        return new ActiveMQTopic("compare." + name + options);
    }

    static ActiveMQTopic topic() {
        return topic("");
    }

    static void send(Session s, Destination d, String... texts) throws JMSException {
        MessageProducer p = s.createProducer(d);
        for (String text : texts) {
            p.send(s.createTextMessage(text));
        }
        p.close();
    }

    static void send(Destination d, String... texts) throws JMSException {
        Session s = session();
        send(s, d, texts);
        s.close();
    }

    static String show(Message m) throws JMSException {
        if (m == null) {
            return "nothing";
        }
        String text = m instanceof TextMessage t ? t.getText() : m.getClass().getSimpleName();
        int count = m.getIntProperty("JMSXDeliveryCount");
        return text + (m.getJMSRedelivered() ? " again" : "") + (count == 1 ? "" : " (delivery " + count + ")");
    }

    /** Receives n messages. */
    static List<Message> take(String what, MessageConsumer k, int n) throws JMSException {
        List<Message> all = new ArrayList<>();
        List<String> texts = new ArrayList<>();
        for (int i = 0; i < n; i++) {
            Message m = k.receive(PATIENCE);
            all.add(m);
            texts.add(show(m));
            if (m == null) {
                break;
            }
        }
        say(what, texts);
        return all;
    }

    /** Returns a further message, or null. The wait grows with the load of the machine. */
    static Message more(MessageConsumer k) throws JMSException {
        Message m = null;
        for (int i = 0; i < 3 && m == null; i++) {
            roundTrip();
            m = k.receive(MOMENT / 3);
        }
        return m;
    }

    /** Receives at least n messages whose order is undefined, and returns them sorted by destination. */
    static List<Message> unordered(String what, MessageConsumer k, int n) throws JMSException {
        List<Message> all = new ArrayList<>();
        List<String> texts = new ArrayList<>();
        for (Message m = k.receive(PATIENCE); m != null; m = all.size() < n ? k.receive(PATIENCE) : more(k)) {
            all.add(m);
            texts.add(show(m));
        }
        all.sort(Comparator.comparing(m -> ((ActiveMQMessage) m).getDestination()));
        say(what, sorted(texts));
        return all;
    }

    static List<String> sorted(List<String> texts) {
        return texts.stream().map(String::valueOf).sorted().toList();
    }

    /** Receives n messages and sees that nothing follows. */
    static List<Message> all(String what, MessageConsumer k, int n) throws JMSException {
        List<Message> all = take(what, k, n);
        Message more = more(k);
        if (more != null) {
            say(what + ", and then", show(more));
        }
        return all;
    }

    /** Says what is left of a destination for a new consumer. */
    static void left(Destination d, int n) throws JMSException {
        Session s = session();
        MessageConsumer k = s.createConsumer(d);
        all("left", k, n);
        k.close();
        s.close();
    }
}
