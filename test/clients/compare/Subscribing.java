package compare;

import static compare.Stage.*;

import javax.jms.DeliveryMode;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.command.ActiveMQTopic;

/** Durable subscriptions, and what can be wrong with them. */
class Subscribing {
    static void play() {
        part("a subscriber is away", Subscribing::away);
        part("another selector", () -> changed("n = 1", "n = 2", topic(), topic()));
        part("a selector more", () -> changed(null, "n = 2", topic(), topic()));
        part("a selector less", () -> changed("n = 1", null, topic(), topic()));
        part("another topic", () -> changed(null, null, topic(".a"), topic(".b")));
        part("another word on my own messages", Subscribing::noLocal);
        part("a subscription that is used", Subscribing::used);
        part("unsubscribe", Subscribing::unsubscribe);
        part("names of subscriptions", Subscribing::names);
        part("durable over wildcards", Subscribing::wildcards);
        part("durable and not acknowledged", Subscribing::unacknowledged);
        part("durable without a client id", Subscribing::anonymous);
        part("durable to odd topics", Subscribing::odd);
    }

    private static void sendNumbers(ActiveMQTopic t) throws Exception {
        Session s = session();
        MessageProducer p = s.createProducer(t);
        for (int i = 0; i < 4; i++) {
            Message m = s.createTextMessage("" + i);
            m.setIntProperty("n", i);
            p.send(m);
        }
        s.close();
    }

    private static void away() throws Exception {
        ActiveMQConnection c = client("away");
        auto(c).createDurableSubscriber(topic(), "x");
        c.close();
        Session s = session();
        MessageProducer p = s.createProducer(topic());
        p.send(s.createTextMessage("kept"));
        p.send(s.createTextMessage("not persistent"), DeliveryMode.NON_PERSISTENT, 4, 0);
        p.send(s.createTextMessage("late"), DeliveryMode.PERSISTENT, 4, 1);
        Thread.sleep(20);
        s = auto(client("away"));
        MessageConsumer k = s.createDurableSubscriber(topic(), "x");
        all("got", k, 2);
        k.close();
        s.unsubscribe("x");
    }

    /** What was kept for a subscription is gone when it changes. */
    private static void changed(String before, String after, ActiveMQTopic from, ActiveMQTopic to) throws Exception {
        ActiveMQConnection c = client("changed");
        Session s = auto(c);
        s.createDurableSubscriber(from, "x", before, false).close();
        sendNumbers(from);
        MessageConsumer k = s.createDurableSubscriber(to, "x", after, false);
        all("kept", k, 0);
        sendNumbers(from);
        sendNumbers(to);
        for (Message m = k.receive(PATIENCE); m != null; m = more(k)) {
            say("new", show(m));
        }
        k.close();
        s.unsubscribe("x");
    }

    private static void noLocal() throws Exception {
        Session s = auto(client("local"));
        MessageConsumer k = s.createDurableSubscriber(topic(), "x", null, true);
        send(s, topic(), "mine");
        send(topic(), "yours");
        all("not mine", k, 1);
        k.close();
        send(s, topic(), "mine");
        send(topic(), "yours");
        k = s.createDurableSubscriber(topic(), "x", null, false);
        all("with mine", k, 1);
        send(s, topic(), "mine again");
        all("now", k, 1);
        k.close();
        s.unsubscribe("x");
    }

    private static void used() throws Exception {
        ActiveMQConnection c = client("used");
        Session s = auto(c);
        MessageConsumer k = s.createDurableSubscriber(topic(), "x");
        tries("twice in a session", () -> s.createDurableSubscriber(topic(), "x"));
        tries("twice in a connection", () -> auto(c).createDurableSubscriber(topic(), "x"));
        tries("with a selector", () -> s.createDurableSubscriber(topic(), "x", "n = 1", false));
        tries("to another topic", () -> s.createDurableSubscriber(topic(".b"), "x"));
        tries("by another client", () -> auto(client("used too")).createDurableSubscriber(topic(), "x").close());
        send(topic(), "1");
        all("the first one", k, 1);
        k.close();
        s.unsubscribe("x");
    }

    private static void unsubscribe() throws Exception {
        Session s = auto(client("leaving"));
        MessageConsumer k = s.createDurableSubscriber(topic(), "x");
        tries("in use", () -> s.unsubscribe("x"));
        k.close();
        tries("of another client", () -> auto(client("another")).unsubscribe("x"));
        tries("free", () -> s.unsubscribe("x"));
        tries("gone", () -> s.unsubscribe("x"));
        tries("never there", () -> s.unsubscribe("y"));
        tries("null", () -> s.unsubscribe(null));
        tries("empty", () -> s.unsubscribe(""));
        tries("without a client id", () -> session().unsubscribe("x"));
    }

    private static void names() throws Exception {
        Session s = auto(client("a client: with, odd/characters"));
        for (String name : new String[] {"", " ", null, "a b", "a:b", "a,b", "gr\u00fc\u00dfe", "a/b*>", "x".repeat(300)}) {
            tries(name == null ? "null" : name.length() > 99 ? "long" : "[" + name + "]", () -> {
                s.createDurableSubscriber(topic(), name).close();
                send(topic(), "1");
                MessageConsumer k = s.createDurableSubscriber(topic(), name);
                all("    got", k, 1);
                k.close();
                s.unsubscribe(name);
            });
        }
    }

    private static void wildcards() throws Exception {
        Session s = auto(client("wild"));
        s.createDurableSubscriber(topic(".*"), "x").close();
        send(topic(".a"), "a");
        send(topic(".b"), "b");
        send(topic(".a.b"), "ab");
        MessageConsumer k = s.createDurableSubscriber(topic(".*"), "x");
        for (Message m : unordered("got", k, 2)) {
            say("from", m.getJMSDestination());
        }
        k.close();
        s.unsubscribe("x");
    }

    private static void unacknowledged() throws Exception {
        ActiveMQConnection c = client("unacknowledged");
        Session s = mode(c, Session.CLIENT_ACKNOWLEDGE);
        MessageConsumer k = s.createDurableSubscriber(topic(), "x");
        send(topic(), "1", "2", "3", "4");
        prefetched(k, 4);
        take("seen", k, 2);
        c.close();
        c = client("unacknowledged");
        s = auto(c);
        k = s.createDurableSubscriber(topic(), "x");
        all("again", k, 4);
        k.close();
        s.unsubscribe("x");
    }

    private static void anonymous() throws Exception {
        Session s = session();
        tries("subscribe", () -> s.createDurableSubscriber(topic(), "x").close());
    }

    private static void odd() throws Exception {
        Session s = auto(client("odd"));
        tries("none", () -> s.createDurableSubscriber(null, "x"));
        tries("a temporary topic", () -> s.createDurableSubscriber(s.createTemporaryTopic(), "x").close());
        tries("several topics", () -> {
            MessageConsumer k = s.createDurableSubscriber(new ActiveMQTopic(topic(".a").getPhysicalName() + "," + topic(".b").getPhysicalName()), "y");
            send(topic(".a"), "a");
            send(topic(".b"), "b");
            unordered("    got", k, 2);
            k.close();
            s.unsubscribe("y");
        });
        tries("advisories", () -> s.createDurableSubscriber(new ActiveMQTopic("ActiveMQ.Advisory.Queue"), "z").close());
        tries("a wrong selector", () -> s.createDurableSubscriber(topic(), "w", "n =", false));
    }
}
