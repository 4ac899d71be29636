package compare;

import static compare.Stage.*;

import javax.jms.BytesMessage;
import javax.jms.Connection;
import javax.jms.JMSException;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.ResourceAllocationException;
import javax.jms.Session;
import javax.jms.TransactionRolledBackException;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;

/** A port with limits: 100,000 bytes a message, and for each connection 3 consumers and 2 producers. */
class Limited {
    static String url;

    static void play() {
        part("more consumers than allowed", Limited::consumers);
        part("more producers than allowed", Limited::producers);
        part("a message that is too long", () -> tooLong(""));
        part("a message that is too long, with failover", () -> tooLong("failover"));
        part("a message that is too long, in a transaction", Limited::transacted);
        part("a version that is too old", Limited::old);
    }

    private static Connection limited(String address) throws Exception {
        Connection c = new ActiveMQConnectionFactory(address).createConnection();
        c.start();
        return c;
    }

    private static void consumers() throws Exception {
        Connection c = limited(url);
        Session s = auto(c);
        for (int i = 1; i <= 4; i++) {
            tries("consumer " + i, () -> s.createConsumer(queue()));
        }
        tries("of advisories", () -> s.createConsumer(s.createTopic("ActiveMQ.Advisory.Queue")));
        tries("a browser", () -> s.createBrowser(queue()).getEnumeration());
        c.close();
    }

    private static void producers() throws Exception {
        Connection c = limited(url);
        Session s = auto(c);
        for (int i = 1; i <= 3; i++) {
            tries("producer " + i, () -> s.createProducer(queue()));
        }
        tries("without a destination", () -> s.createProducer(null));
        c.close();
    }

    /** Closes a connection that may be broken. */
    private static void leave(Connection c) {
        try {
            ((ActiveMQConnection) c).getTransport().stop(); // ends the resends of the failover transport
            c.close();
        } catch (Exception e) {
            // It is: what was sent tells more.
        }
    }

    /** Like tries, for a call that may break the connection. The client's exception then depends on timing. */
    private static void risks(String what, Action a) {
        asks(what, () -> {
            try {
                a.run();
                return "done";
            } catch (ResourceAllocationException | TransactionRolledBackException e) {
                throw e;
            } catch (JMSException e) {
                return "no reply from the broker";
            }
        });
    }

    private static BytesMessage longMessage(Session s) throws Exception {
        BytesMessage m = s.createBytesMessage();
        m.writeBytes(new byte[200000]);
        return m;
    }

    private static void tooLong(String how) throws Exception {
        Connection c = limited(how.isEmpty() ? url : "failover:(" + url + ")?maxReconnectAttempts=3&initialReconnectDelay=200&timeout=2000&jms.sendTimeout=" + PATIENCE);
        Session s = auto(c);
        MessageProducer p = s.createProducer(queue());
        risks("send", () -> p.send(longMessage(s)));
        risks("a short one after it", () -> p.send(s.createTextMessage("short")));
        leave(c);
        left(queue(), 1);
    }

    private static void transacted() throws Exception {
        Connection c = limited(url);
        Session s = mode(c, Session.SESSION_TRANSACTED);
        MessageProducer p = s.createProducer(queue());
        tries("a short one", () -> p.send(s.createTextMessage("short")));
        risks("commit", () -> {
            p.send(longMessage(s));
            s.commit();
        });
        leave(c);
        left(queue(), 0);
    }

    private static void old() throws Exception {
        risks("version 2", () -> limited(url + "?wireFormat.version=2").close());
        tries("version 3", () -> {
            Connection c = limited(url + "?wireFormat.version=3");
            MessageConsumer k = auto(c).createConsumer(queue());
            k.close();
            c.close();
        });
    }
}
