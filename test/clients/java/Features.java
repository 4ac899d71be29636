import java.util.ArrayList;
import java.util.Arrays;
import java.util.Enumeration;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import javax.jms.BytesMessage;
import javax.jms.Connection;
import javax.jms.DeliveryMode;
import javax.jms.Destination;
import javax.jms.JMSException;
import javax.jms.MapMessage;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.ObjectMessage;
import javax.jms.Queue;
import javax.jms.Session;
import javax.jms.StreamMessage;
import javax.jms.TextMessage;
import javax.jms.Topic;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.ActiveMQSession;
import org.apache.activemq.ScheduledMessage;
import org.apache.activemq.command.ActiveMQDestination;

/**
 * Uses JMS as applications do, and prints what happens. features.txt has what ActiveMQ itself makes of it.
 */
public class Features {
    static String url;
    static Connection connection;
    static Session session;

    interface Part {
        void run() throws Exception;
    }

    /** Does everything once for each URL. */
    public static void main(String[] args) throws Exception {
        for (String arg : args) {
            url = arg;
            all();
        }
        System.exit(0);
    }

    static void all() throws Exception {
        connection = connect("");
        session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
        part("kinds of messages", Features::kinds);
        part("properties", Features::properties);
        part("rollback", Features::rollback);
        part("client acknowledgement", Features::clientAcknowledgement);
        part("individual acknowledgement", Features::individualAcknowledgement);
        part("more in a transaction than the prefetch", Features::longTransaction);
        part("listener that fails", Features::failingListener);
        part("dead letter", Features::deadLetter);
        part("selector", Features::selector);
        part("browser", Features::browser);
        if (!url.contains("wireFormat.version=1&")) { // which has no word for it
            part("pull", Features::pull);
        }
        part("unread messages", Features::unread);
        part("request and reply", Features::reply);
        part("topic", Features::topic);
        part("durable subscription", Features::durable);
        part("composite and wildcard", Features::composite);
        part("virtual topic", Features::virtualTopic);
        part("groups", Features::groups);
        part("exclusive consumer", Features::exclusive);
        part("time to live", Features::timeToLive);
        part("big messages", Features::big);
        part("asynchronous sends", Features::asynchronous);
        part("errors", Features::errors);
        part("empty texts", Features::emptyTexts);
        part("unsubscribing", Features::unsubscribing);
        part("deleting destinations", Features::deleting);
        part("delay", Features::delay);
        connection.close();
    }

    static void part(String name, Part p) {
        say("== " + name);
        try {
            p.run();
        } catch (Exception e) {
            say("failed: " + e);
        }
    }

    static void say(Object text) {
        System.out.println(text);
    }

    static Connection connect(String options) throws JMSException {
        Connection c = new ActiveMQConnectionFactory("user", "", url + (options.isEmpty() ? "" : (url.contains("?") ? "&" : "?") + options)).createConnection();
        c.start();
        return c;
    }

    static Queue queue(String name) throws JMSException {
        return session.createQueue("features." + name);
    }

    static void send(Destination to, String... texts) throws JMSException {
        MessageProducer p = session.createProducer(to);
        for (String text : texts) {
            p.send(session.createTextMessage(text));
        }
        p.close();
    }

    static String show(Message m) throws JMSException {
        if (m == null) {
            return "nothing";
        }
        String s = m instanceof TextMessage t ? t.getText() : m.getClass().getSimpleName();
        return m.getJMSRedelivered() ? s + " again, delivery " + m.getIntProperty("JMSXDeliveryCount") : s;
    }

    /** Receives n messages and one more, which nobody sent. */
    static void receive(MessageConsumer k, int n) throws JMSException {
        for (int i = 0; i < n; i++) {
            say(show(k.receive(60000)));
        }
        say("then " + show(k.receive(100)));
    }

    static void kinds() throws Exception {
        MessageProducer p = session.createProducer(queue("kinds"));
        MapMessage map = session.createMapMessage();
        map.setInt("int", 7);
        map.setBytes("bytes", new byte[] {1, 2});
        StreamMessage stream = session.createStreamMessage();
        stream.writeLong(8);
        stream.writeString("nine");
        BytesMessage bytes = session.createBytesMessage();
        bytes.writeUTF("ten");
        for (Message m : new Message[] {session.createTextMessage("gr\u00fc\u00dfe \ud834\udd1e \0"), session.createTextMessage(""), session.createTextMessage(),
            session.createMessage(), map, stream, bytes, session.createObjectMessage(new ArrayList<>(List.of("eleven")))}) {
            p.send(m);
        }
        MessageConsumer k = session.createConsumer(queue("kinds"));
        for (int i = 0; i < 8; i++) {
            Message m = k.receive(60000);
            String body = "";
            if (m instanceof TextMessage t) {
                body = t.getText() == null ? "null" : "\"" + t.getText().replace("\0", "NUL") + "\"";
            } else if (m instanceof MapMessage t) {
                body = t.getInt("int") + " " + Arrays.toString(t.getBytes("bytes"));
            } else if (m instanceof StreamMessage t) {
                body = t.readLong() + " " + t.readString();
            } else if (m instanceof BytesMessage t) {
                body = t.getBodyLength() + " " + t.readUTF();
            } else if (m instanceof ObjectMessage) {
                body = "an object"; // the client refuses to unpack what nobody declared safe
            }
            say(m.getClass().getSimpleName() + " " + body);
        }
        k.close();
    }

    static void properties() throws Exception {
        TextMessage m = session.createTextMessage("x");
        m.setBooleanProperty("a", true);
        m.setByteProperty("b", (byte) -1);
        m.setShortProperty("c", (short) 2);
        m.setIntProperty("d", 3);
        m.setLongProperty("e", 4);
        m.setFloatProperty("f", 5.5f);
        m.setDoubleProperty("g", 6.5);
        m.setStringProperty("h", "\u00e9");
        m.setJMSCorrelationID("correlation");
        m.setJMSType("type");
        m.setJMSReplyTo(queue("elsewhere"));
        session.createProducer(queue("properties")).send(m, DeliveryMode.NON_PERSISTENT, 7, 0);
        MessageConsumer k = session.createConsumer(queue("properties"));
        Message got = k.receive(60000);
        for (String name : new String[] {"a", "b", "c", "d", "e", "f", "g", "h"}) {
            Object v = got.getObjectProperty(name);
            say(name + " " + v.getClass().getSimpleName() + " " + v);
        }
        say(got.getJMSCorrelationID() + " " + got.getJMSType() + " " + got.getJMSReplyTo() + " " + got.getJMSDestination() + " " + got.getJMSPriority()
            + " " + got.getJMSDeliveryMode() + " " + got.getJMSExpiration() + " " + got.getJMSMessageID().equals(m.getJMSMessageID())
            + " " + (got.getJMSTimestamp() == m.getJMSTimestamp()));
        k.close();
    }

    static void rollback() throws Exception {
        Session s = connection.createSession(true, Session.SESSION_TRANSACTED);
        MessageProducer p = s.createProducer(queue("rollback"));
        p.send(s.createTextMessage("never"));
        s.rollback();
        p.send(s.createTextMessage("1"));
        p.send(s.createTextMessage("2"));
        s.commit();
        MessageConsumer k = s.createConsumer(queue("rollback"));
        receive(k, 2);
        s.rollback();
        receive(k, 2);
        s.commit();
        receive(k, 0);
        s.close();
    }

    static void clientAcknowledgement() throws Exception {
        send(queue("client"), "1", "2", "3", "4");
        Session s = connection.createSession(false, Session.CLIENT_ACKNOWLEDGE);
        MessageConsumer k = s.createConsumer(queue("client"));
        k.receive(60000);
        k.receive(60000).acknowledge();
        say(show(k.receive(60000)));
        s.recover();
        say(show(k.receive(60000)));
        s.close(); // 3 and 4 go back
        k = session.createConsumer(queue("client"));
        receive(k, 2);
        k.close();
    }

    static void individualAcknowledgement() throws Exception {
        send(queue("individual"), "1", "2", "3");
        Connection c = connect("");
        Session s = c.createSession(false, ActiveMQSession.INDIVIDUAL_ACKNOWLEDGE);
        MessageConsumer k = s.createConsumer(queue("individual"));
        k.receive(60000);
        k.receive(60000).acknowledge();
        k.receive(60000);
        c.close();
        k = session.createConsumer(queue("individual"));
        receive(k, 2);
        k.close();
    }

    static void longTransaction() throws Exception {
        Connection c = connect("jms.prefetchPolicy.all=4");
        Session s = c.createSession(true, Session.SESSION_TRANSACTED);
        MessageProducer p = s.createProducer(queue("long"));
        for (int i = 0; i < 50; i++) {
            p.send(s.createTextMessage(Integer.toString(i)));
        }
        s.commit();
        MessageConsumer k = s.createConsumer(queue("long"));
        int n = 0;
        while (k.receive(n < 50 ? 60000 : 100) != null) {
            n++;
        }
        s.commit();
        say(n + " in one transaction, then " + show(k.receive(100)));
        c.close();
    }

    static void failingListener() throws Exception {
        send(queue("listener"), "1", "2");
        Connection c = connect("jms.redeliveryPolicy.initialRedeliveryDelay=0");
        Session s = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
        BlockingQueue<String> heard = new LinkedBlockingQueue<>();
        s.createConsumer(queue("listener")).setMessageListener(m -> {
            try {
                String text = show(m);
                heard.add(text);
                if (text.equals("1")) {
                    throw new IllegalStateException("not yet");
                }
            } catch (JMSException e) {
                heard.add(e.toString());
            }
        });
        for (int i = 0; i < 3; i++) {
            say(heard.poll(60, TimeUnit.SECONDS));
        }
        c.close();
    }

    static void deadLetter() throws Exception {
        send(queue("poison"), "poison", "good");
        Connection c = connect("jms.redeliveryPolicy.maximumRedeliveries=2&jms.redeliveryPolicy.initialRedeliveryDelay=0");
        Session s = c.createSession(true, Session.SESSION_TRANSACTED);
        MessageConsumer k = s.createConsumer(queue("poison"));
        for (String text = show(k.receive(60000)); !text.startsWith("good"); text = show(k.receive(60000))) {
            say(text);
            s.rollback();
        }
        s.commit();
        c.close();
        k = session.createConsumer(session.createQueue("ActiveMQ.DLQ"));
        TextMessage m = (TextMessage) k.receive(60000);
        say(m.getText() + " of " + ((org.apache.activemq.command.ActiveMQMessage) m).getOriginalDestination() + " "
            + m.getStringProperty("dlqDeliveryFailureCause").contains("exceeds redelivery policy limit"));
        k.close();
    }

    static void selector() throws Exception {
        MessageProducer p = session.createProducer(queue("selector"));
        for (int i = 0; i < 6; i++) {
            Message m = session.createTextMessage(Integer.toString(i));
            m.setIntProperty("n", i);
            p.send(m);
        }
        MessageConsumer even = session.createConsumer(queue("selector"), "n < 5 AND n <> 1 AND n <> 3");
        receive(even, 3);
        even.close();
        MessageConsumer rest = session.createConsumer(queue("selector"));
        receive(rest, 3);
        rest.close();
    }

    static void browser() throws Exception {
        send(queue("browser"), "1", "2", "3");
        int n = 0;
        for (Enumeration<?> e = session.createBrowser(queue("browser")).getEnumeration(); e.hasMoreElements(); n++) {
            e.nextElement();
        }
        say(n + " browsed");
        MessageConsumer k = session.createConsumer(queue("browser"));
        receive(k, 3);
        k.close();
    }

    static void pull() throws Exception {
        Connection c = connect("jms.prefetchPolicy.all=0");
        Session s = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
        MessageConsumer a = s.createConsumer(queue("pull"));
        say(show(a.receiveNoWait()) + ", " + show(a.receive(50)));
        send(queue("pull"), "1", "2", "3");
        MessageConsumer b = s.createConsumer(queue("pull"));
        say(show(a.receive()) + ", " + show(b.receive(60000)) + ", " + show(a.receiveNoWait()) + ", " + show(b.receiveNoWait()));
        c.close();
    }

    /** A consumer for each message, as JmsTemplate does it. */
    static void unread() throws Exception {
        send(queue("unread"), "1", "2", "3");
        for (int i = 0; i < 4; i++) {
            MessageConsumer k = session.createConsumer(queue("unread"));
            say(show(k.receive(i < 3 ? 60000 : 100)));
            k.close();
        }
    }

    static void reply() throws Exception {
        Connection c = connect("");
        Session s = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
        MessageConsumer service = s.createConsumer(queue("service"));
        service.setMessageListener(m -> {
            try {
                s.createProducer(null).send(m.getJMSReplyTo(), s.createTextMessage("answer to " + show(m)));
            } catch (JMSException e) {
                say(e);
            }
        });
        for (Destination to : new Destination[] {session.createTemporaryQueue(), session.createTemporaryTopic()}) {
            MessageConsumer k = session.createConsumer(to);
            TextMessage m = session.createTextMessage("question");
            m.setJMSReplyTo(to);
            session.createProducer(queue("service")).send(m);
            say(show(k.receive(60000)));
            k.close();
        }
        c.close();
    }

    static void topic() throws Exception {
        Topic t = session.createTopic("features.topic");
        MessageConsumer a = session.createConsumer(t);
        MessageConsumer b = session.createConsumer(t, null, true); // not what this connection sends
        send(t, "1", "2");
        receive(a, 2);
        receive(b, 0);
        a.close();
        b.close();
    }

    static void durable() throws Exception {
        Topic t = session.createTopic("features.durable");
        for (int round = 0; round < 2; round++) {
            Connection c = new ActiveMQConnectionFactory(url).createConnection();
            c.setClientID("features");
            c.start();
            Session s = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
            MessageConsumer k = s.createDurableSubscriber(t, "subscription");
            receive(k, 2 * round);
            k.close();
            if (round == 1) {
                s.unsubscribe("subscription");
            }
            c.close();
            send(t, "1", "2");
        }
    }

    static void composite() throws Exception {
        send(session.createQueue("features.comp.a,features.comp.b"), "1");
        MessageConsumer all = session.createConsumer(queue("comp.*"));
        receive(all, 2);
        all.close();
        MessageConsumer two = session.createConsumer(session.createQueue("features.comp.a,features.comp.b"));
        send(queue("comp.b"), "2");
        receive(two, 1);
        two.close();
    }

    static void virtualTopic() throws Exception {
        MessageConsumer a = session.createConsumer(session.createQueue("Consumer.A.VirtualTopic.features"));
        MessageConsumer b = session.createConsumer(session.createQueue("Consumer.B.VirtualTopic.features"));
        send(session.createTopic("VirtualTopic.features"), "1");
        receive(a, 1);
        receive(b, 1);
        a.close();
        b.close();
    }

    static void groups() throws Exception {
        Session s = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
        MessageConsumer a = s.createConsumer(queue("groups"));
        MessageConsumer b = s.createConsumer(queue("groups"));
        MessageProducer p = session.createProducer(queue("groups"));
        for (int i = 0; i < 10; i++) {
            Message m = session.createTextMessage(Integer.toString(i));
            m.setStringProperty("JMSXGroupID", "g");
            p.send(m);
        }
        int first = 0;
        int second = 0;
        while (first + second < 10) {
            first += a.receive(100) == null ? 0 : 1;
            second += b.receive(100) == null ? 0 : 1;
        }
        say("all to one of two: " + (first == 10 || second == 10));
        s.close();
    }

    static void exclusive() throws Exception {
        Session s = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
        MessageConsumer a = s.createConsumer(session.createQueue("features.exclusive?consumer.exclusive=true"));
        MessageConsumer b = s.createConsumer(session.createQueue("features.exclusive?consumer.exclusive=true"));
        send(queue("exclusive"), "1", "2", "3");
        receive(a, 3);
        receive(b, 0);
        s.close();
    }

    static void timeToLive() throws Exception {
        MessageProducer p = session.createProducer(queue("ttl"));
        p.send(session.createTextMessage("short"), DeliveryMode.NON_PERSISTENT, 4, 1);
        p.send(session.createTextMessage("long"), DeliveryMode.PERSISTENT, 4, 600000);
        Thread.sleep(50);
        MessageConsumer k = session.createConsumer(queue("ttl"));
        receive(k, 1);
        k.close();
    }

    static void big() throws Exception {
        Connection c = connect("jms.useCompression=true");
        for (Connection sender : new Connection[] {connection, c}) {
            Session s = sender.createSession(false, Session.AUTO_ACKNOWLEDGE);
            BytesMessage bytes = s.createBytesMessage();
            bytes.writeBytes(new byte[3000000]);
            MessageProducer p = s.createProducer(queue("big"));
            p.send(bytes);
            p.send(s.createTextMessage("\u00e9".repeat(1000000)));
            MessageConsumer k = s.createConsumer(queue("big"));
            say(((BytesMessage) k.receive(60000)).getBodyLength() + " bytes, " + ((TextMessage) k.receive(60000)).getText().length() + " characters");
            s.close();
        }
        c.close();
    }

    static void asynchronous() throws Exception {
        Connection c = connect("jms.useAsyncSend=true&jms.producerWindowSize=20000&jms.optimizeAcknowledge=true");
        Session s = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
        MessageProducer p = s.createProducer(queue("async"));
        for (int i = 0; i < 200; i++) {
            p.send(s.createTextMessage("x".repeat(1000)));
        }
        MessageConsumer k = s.createConsumer(queue("async"));
        int n = 0;
        while (k.receive(n < 200 ? 60000 : 100) != null) {
            n++;
        }
        say(n);
        c.close();
    }

    static void errors() throws Exception {
        Connection a = new ActiveMQConnectionFactory(url).createConnection();
        a.setClientID("taken");
        a.start();
        Connection b = new ActiveMQConnectionFactory(url).createConnection();
        try {
            b.setClientID("taken");
            b.start();
            say("two connections with one client id");
        } catch (JMSException e) {
            say(e.getClass().getSimpleName());
        }
        b.close();
        a.close();
        ActiveMQConnection c = (ActiveMQConnection) connection;
        MessageConsumer k = session.createConsumer(queue("used"));
        try {
            c.destroyDestination((ActiveMQDestination) queue("used"));
            say("a queue with a consumer was deleted");
        } catch (JMSException e) {
            say("the queue is in use");
        }
        k.close();
        c.destroyDestination((ActiveMQDestination) queue("used"));
    }

    static void emptyTexts() throws Exception {
        TextMessage m = session.createTextMessage("x");
        m.setJMSCorrelationID("");
        m.setJMSType("");
        m.setStringProperty("empty", "");
        m.setStringProperty("none", null);
        MessageProducer p = session.createProducer(queue("empty"));
        p.send(m);
        p.send(session.createTextMessage("y"));
        MessageConsumer k = session.createConsumer(queue("empty"));
        for (int i = 0; i < 2; i++) {
            Message got = k.receive(60000);
            say(quote(got.getJMSCorrelationID()) + " " + quote(got.getJMSType()) + " " + quote(got.getStringProperty("JMSXGroupID")) + " "
                + quote(got.getStringProperty("empty")) + " " + quote(got.getStringProperty("none")) + " " + got.propertyExists("none"));
        }
        k.close();
    }

    static String quote(String s) {
        return s == null ? "null" : "\"" + s + "\"";
    }

    static void unsubscribing() throws Exception {
        Connection c = new ActiveMQConnectionFactory(url).createConnection();
        c.setClientID("unsubscribing");
        c.start();
        Session s = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
        MessageConsumer k = s.createDurableSubscriber(session.createTopic("features.unsubscribing"), "mine");
        fails("in use", () -> s.unsubscribe("mine"));
        fails("not there", () -> s.unsubscribe("other"));
        k.close();
        fails("free", () -> s.unsubscribe("mine"));
        fails("gone", () -> s.unsubscribe("mine"));
        c.close();
    }

    static void fails(String what, Part p) throws Exception {
        try {
            p.run();
            say(what + ": done");
        } catch (JMSException e) {
            say(what + ": " + e.getClass().getSimpleName());
        }
    }

    static void deleting() throws Exception {
        ActiveMQConnection c = (ActiveMQConnection) connection;
        ActiveMQDestination queue = (ActiveMQDestination) queue("deleted");
        ActiveMQDestination topic = (ActiveMQDestination) session.createTopic("features.deleted");
        send(queue, "1");
        MessageConsumer k = session.createConsumer(topic);
        fails("topic with a consumer", () -> c.destroyDestination(topic));
        k.close();
        fails("topic", () -> c.destroyDestination(topic));
        fails("queue with a message", () -> c.destroyDestination(queue));
        fails("queue that is gone", () -> c.destroyDestination(queue));
        k = session.createConsumer(queue);
        receive(k, 0);
        k.close();
    }

    static void delay() throws Exception {
        TextMessage m = session.createTextMessage("late");
        m.setLongProperty(ScheduledMessage.AMQ_SCHEDULED_DELAY, 500);
        long began = System.nanoTime();
        session.createProducer(queue("delay")).send(m);
        MessageConsumer k = session.createConsumer(queue("delay"));
        Message got = k.receive(60000);
        say(show(got) + " " + (System.nanoTime() - began > 490_000_000) + " " + got.propertyExists("scheduledJobId") + " "
            + got.getJMSMessageID().equals(m.getJMSMessageID()));
        k.close();
    }
}
