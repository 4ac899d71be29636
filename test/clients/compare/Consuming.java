package compare;

import static compare.Stage.*;

import java.util.ArrayList;
import java.util.List;
import javax.jms.DeliveryMode;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Queue;
import javax.jms.Session;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.command.ActiveMQQueue;

/** Who gets what, and when. */
class Consuming {
    static void play() {
        part("groups", Consuming::groups);
        part("a group is closed", Consuming::closedGroup);
        part("the owner of a group goes", Consuming::ownerGoes);
        part("priorities", () -> priorities());
        part("priorities in order", () -> priorities());
        part("a priority out of range", Consuming::oddPriorities);
        part("time to live", Consuming::expiry);
        part("exclusive consumers", Consuming::exclusive);
        part("exclusive by policy", Consuming::exclusiveByPolicy);
        part("an exclusive consumer comes second", Consuming::exclusiveSecond);
        part("priorities of consumers", Consuming::consumerPriority);
        part("two consumers share", Consuming::share);
        part("small prefetch", Consuming::prefetch);
        part("no prefetch", Consuming::pull);
        part("a stopped connection", Consuming::stopped);
        part("wildcards", Consuming::wildcards);
        part("several queues", Consuming::several);
        part("a listener and receive", Consuming::listener);
        part("options of a destination", Consuming::options);
        part("not what I send", Consuming::noLocal);
        part("retroactive", Consuming::retroactive);
        part("virtual topics", Consuming::virtual);
    }

    private static void sendGroup(Session s, String group, int from, int to) throws Exception {
        MessageProducer p = s.createProducer(queue());
        for (int i = from; i <= to; i++) {
            Message m = s.createTextMessage(group + i);
            m.setStringProperty("JMSXGroupID", group);
            p.send(m);
        }
        p.close();
    }

    private static void groups() throws Exception {
        Session s = session();
        MessageConsumer a = s.createConsumer(queue());
        MessageConsumer b = s.createConsumer(queue());
        sendGroup(s, "g", 1, 3);
        sendGroup(s, "h", 1, 3);
        List<String> got = new ArrayList<>();
        for (MessageConsumer k : List.of(a, b)) {
            for (Message m = k.receive(PATIENCE); m != null; m = more(k)) {
                got.add(show(m) + " seq " + m.getObjectProperty("JMSXGroupSeq") + " first " + m.getObjectProperty("JMSXGroupFirstForConsumer") + " " + m.getStringProperty("JMSXGroupID"));
            }
        }
        got.sort(null);
        got.forEach(text -> say("got", text));
    }

    private static void closedGroup() throws Exception {
        Session s = session();
        MessageConsumer k = s.createConsumer(queue());
        sendGroup(s, "g", 1, 2);
        MessageProducer p = s.createProducer(queue());
        Message end = s.createTextMessage("end");
        end.setStringProperty("JMSXGroupID", "g");
        end.setIntProperty("JMSXGroupSeq", -1);
        p.send(end);
        sendGroup(s, "g", 3, 4);
        for (Message m : all("got", k, 5)) {
            say(show(m), m.getObjectProperty("JMSXGroupSeq") + " " + m.getObjectProperty("JMSXGroupFirstForConsumer"));
        }
    }

    private static void ownerGoes() throws Exception {
        Session s = session();
        MessageConsumer a = s.createConsumer(queue());
        sendGroup(s, "g", 1, 4);
        take("the owner", a, 2);
        MessageConsumer b = session().createConsumer(queue());
        all("another one", b, 0);
        a.close();
        for (Message m : all("after the owner", b, 2)) {
            say(show(m), m.getObjectProperty("JMSXGroupFirstForConsumer"));
        }
    }

    private static void priorities() throws Exception {
        Session s = session();
        MessageProducer p = s.createProducer(queue());
        for (int i : new int[] {4, 0, 9, 4, 7, 1}) {
            p.send(s.createTextMessage("p" + i), DeliveryMode.PERSISTENT, i, 0);
        }
        all("a consumer that comes later", s.createConsumer(queue()), 6);
    }

    private static void oddPriorities() throws Exception {
        Session s = session();
        MessageProducer p = s.createProducer(queue());
        for (int i : new int[] {-1, 10, 300}) {
            tries("set " + i, () -> p.setPriority(i));
            tries("send " + i, () -> p.send(s.createTextMessage("" + i), DeliveryMode.PERSISTENT, i, 0));
        }
        MessageConsumer k = s.createConsumer(queue());
        for (Message m = k.receive(PATIENCE); m != null; m = more(k)) {
            say(show(m), m.getJMSPriority());
        }
    }

    private static void expiry() throws Exception {
        Session s = session();
        MessageProducer p = s.createProducer(queue());
        Message m = s.createTextMessage("set by hand");
        m.setJMSExpiration(1);
        p.send(m);
        tries("a negative time", () -> p.send(s.createTextMessage("negative"), DeliveryMode.PERSISTENT, 4, -1000));
        p.send(s.createTextMessage("long"), DeliveryMode.PERSISTENT, 4, 1000000);
        p.send(s.createTextMessage("short"), DeliveryMode.PERSISTENT, 4, 1);
        Thread.sleep(20);
        MessageConsumer k = s.createConsumer(queue());
        for (m = k.receive(PATIENCE); m != null; m = more(k)) {
            say(show(m), m.getJMSExpiration() == 0 ? "never" : m.getJMSExpiration() - m.getJMSTimestamp());
        }
    }

    private static void exclusive() throws Exception {
        Session s = session();
        MessageConsumer a = s.createConsumer(queue("?consumer.exclusive=true"));
        MessageConsumer b = session().createConsumer(queue("?consumer.exclusive=true"));
        send(queue(), "1", "2", "3");
        take("first", a, 1);
        all("second", b, 0);
        a.close();
        all("second after the first", b, 2);
    }

    private static void exclusiveByPolicy() throws Exception {
        MessageConsumer a = session().createConsumer(queue());
        MessageConsumer b = session().createConsumer(queue());
        send(queue(), "1", "2");
        all("first", a, 2);
        all("second", b, 0);
    }

    private static void exclusiveSecond() throws Exception {
        MessageConsumer a = session().createConsumer(queue());
        MessageConsumer b = session().createConsumer(queue("?consumer.exclusive=true"));
        MessageConsumer c = session().createConsumer(queue("?consumer.exclusive=true&consumer.priority=5"));
        send(queue(), "1", "2");
        all("not exclusive", a, 0);
        all("exclusive", b, 0);
        all("exclusive and of a higher priority", c, 2);
    }

    private static void consumerPriority() throws Exception {
        MessageConsumer low = session().createConsumer(queue("?consumer.priority=-5"));
        MessageConsumer none = session().createConsumer(queue());
        MessageConsumer high = session().createConsumer(queue("?consumer.priority=127&consumer.prefetchSize=2"));
        send(queue(), "1", "2", "3", "4");
        take("none", none, 2);
        take("high", high, 2);
        all("low", low, 0);
        tries("out of range", () -> session().createConsumer(queue("?consumer.priority=200")));
    }

    private static void share() throws Exception {
        MessageConsumer a = session().createConsumer(queue());
        MessageConsumer b = session().createConsumer(queue());
        send(queue(), "1", "2", "3", "4", "5", "6");
        List<Message> first = all("a", a, 3);
        say("as many", first.size() == all("b", b, 3).size());
    }

    private static void prefetch() throws Exception {
        send(queue(), "1", "2", "3");
        MessageConsumer a = mode(connect(), Session.CLIENT_ACKNOWLEDGE).createConsumer(queue("?consumer.prefetchSize=1"));
        take("a", a, 1);
        prefetched(a, 1);
        MessageConsumer b = session().createConsumer(queue());
        all("b", b, 1);
        all("a goes on", a, 1);
    }

    private static void pull() throws Exception {
        send(queue(), "1", "2");
        Session s = session();
        MessageConsumer k = s.createConsumer(queue("?consumer.prefetchSize=0"));
        say("at once", show(k.receiveNoWait()));
        say("soon", show(k.receive(PATIENCE)));
        say("none", show(k.receive(10)));
        tries("a listener", () -> k.setMessageListener(m -> {}));
    }

    private static void stopped() throws Exception {
        ActiveMQConnection c = idle("");
        MessageConsumer k = auto(c).createConsumer(queue());
        send(queue(), "1");
        say("before the start", show(more(k)));
        c.start();
        say("after it", show(k.receive(PATIENCE)));
        c.stop();
        send(queue(), "2");
        say("stopped", show(more(k)));
        c.start();
        say("started", show(k.receive(PATIENCE)));
    }

    private static void wildcards() throws Exception {
        send(queue(".a"), "a");
        send(queue(".a.b"), "ab");
        Session s = session();
        MessageConsumer star = s.createConsumer(queue(".*"));
        for (Message m : all("*", star, 1)) {
            say("its destination", m.getJMSDestination());
        }
        star.close();
        MessageConsumer rest = s.createConsumer(queue(".>"));
        all(">", rest, 1);
        send(queue(".later"), "later");
        all("later", rest, 1);
    }

    private static void several() throws Exception {
        Session s = session();
        Queue both = s.createQueue(queue(".a").getPhysicalName() + "," + queue(".b").getPhysicalName());
        MessageConsumer k = s.createConsumer(both);
        send(queue(".a"), "a");
        send(queue(".b"), "b");
        for (Message m : unordered("got", k, 2)) {
            say("its destination", m.getJMSDestination());
        }
        send(both, "to both");
        for (Message m : unordered("got", k, 2)) {
            say("its destination", m.getJMSDestination() + " " + ((ActiveMQMessage) m).getOriginalDestination());
        }
    }

    private static void listener() throws Exception {
        Session s = session();
        MessageConsumer k = s.createConsumer(queue());
        k.setMessageListener(m -> {});
        tries("receive", () -> k.receive(10));
        k.setMessageListener(null);
        tries("receive without it", () -> k.receive(10));
    }

    private static void options() throws Exception {
        Session s = session();
        for (String o : new String[] {"?consumer.nonsense=1", "?nonsense=1", "?consumer.prefetchSize=x", "?consumer.dispatchAsync=false", "?consumer.maximumPendingMessageLimit=10", "?consumer.selector=i%3D1", "?", "?consumer.exclusive=true&", "?producer.x=1"}) {
            asks(o, () -> {
                MessageConsumer k = s.createConsumer(s.createQueue(queue().getPhysicalName() + o));
                send(queue(), "1");
                String got = show(k.receive(PATIENCE));
                k.close();
                return got;
            });
        }
        tries("for a producer", () -> send(queue("?consumer.prefetchSize=1"), "2"));
        all("without the options", s.createConsumer(queue()), 2);
    }

    private static void noLocal() throws Exception {
        Session s = session();
        MessageConsumer t = s.createConsumer(topic(), null, true);
        MessageConsumer q = s.createConsumer(queue(), null, true);
        send(s, topic(), "mine");
        send(topic(), "yours");
        all("topic", t, 1);
        send(s, queue(), "mine");
        all("queue", q, 1);
    }

    private static void retroactive() throws Exception {
        send(topic(), "1", "2", "3");
        all("plain", session().createConsumer(topic()), 0);
        all("retroactive", session().createConsumer(topic("?consumer.retroactive=true")), 2);
    }

    private static void virtual() throws Exception {
        Session s = session();
        MessageConsumer a = s.createConsumer(new ActiveMQQueue("Consumer.a.VirtualTopic.compare"));
        MessageConsumer live = s.createConsumer(s.createTopic("VirtualTopic.compare"));
        send(s.createTopic("VirtualTopic.compare"), "1");
        ActiveMQMessage m = (ActiveMQMessage) all("queue", a, 1).get(0);
        say("from", m.getJMSDestination() + " " + m.getOriginalDestination());
        m = (ActiveMQMessage) all("topic", live, 1).get(0);
        say("from", m.getJMSDestination() + " " + m.getOriginalDestination());
    }
}
