package compare;

import static compare.Stage.*;

import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import javax.jms.DeliveryMode;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.ServerSession;
import javax.jms.Session;
import javax.jms.TextMessage;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQMessageProducer;
import org.apache.activemq.AsyncCallback;
import org.apache.activemq.MessageTransformerSupport;
import org.apache.activemq.advisory.ConsumerEventSource;
import org.apache.activemq.advisory.DestinationSource;
import org.apache.activemq.advisory.ProducerEventSource;
import org.apache.activemq.command.ActiveMQQueue;

/** What only ActiveMQ's own classes offer: callbacks, events, pools of sessions, options of a connection. */
class Watching {
    static void play() {
        part("sending with a callback", Watching::callbacks);
        part("a callback in a transaction", Watching::transactedCallback);
        part("a window for the producer", () -> options("jms.producerWindowSize=2000"));
        part("sending without waiting", () -> options("jms.useAsyncSend=true"));
        part("always waiting", () -> options("jms.alwaysSyncSend=true&jms.sendTimeout=5000"));
        part("dispatched at once", () -> options("jms.dispatchAsync=false&jms.alwaysSessionAsync=false"));
        part("copied less", () -> options("jms.copyMessageOnSend=false&jms.optimizedMessageDispatch=false&jms.useRetroactiveConsumer=true"));
        part("exclusive by connection", Watching::exclusive);
        part("events of consumers", Watching::consumers);
        part("events of producers", Watching::producers);
        part("a list of queues", Watching::destinations);
        part("a pool of sessions", Watching::pool);
        part("transformed on the way", Watching::transformed);
    }

    private static AsyncCallback callback(BlockingQueue<String> heard, String text) {
        return new AsyncCallback() {
            @Override
            public void onSuccess() {
                heard.add(text + " sent");
            }

            @Override
            public void onException(JMSException e) {
                heard.add(text + " " + thrown(e));
            }
        };
    }

    private static void hear(BlockingQueue<String> heard, int n) throws Exception {
        for (int i = 0; i < n; i++) {
            say("heard", heard.poll(PATIENCE, TimeUnit.MILLISECONDS));
        }
    }

    private static void callbacks() throws Exception {
        Session s = session();
        BlockingQueue<String> heard = new LinkedBlockingQueue<>();
        ActiveMQMessageProducer p = (ActiveMQMessageProducer) s.createProducer(queue());
        for (int i = 1; i <= 3; i++) {
            p.send(s.createTextMessage("" + i), callback(heard, "" + i));
        }
        hear(heard, 3);
        p.send(s.createTextMessage("4"), DeliveryMode.NON_PERSISTENT, 9, 0, callback(heard, "4"));
        hear(heard, 1);
        ActiveMQConnection c = connect();
        javax.jms.TemporaryQueue gone = auto(c).createTemporaryQueue();
        ActiveMQMessageProducer any = (ActiveMQMessageProducer) auto(connect("jms.watchTopicAdvisories=false")).createProducer(null);
        c.close();
        any.send(gone, s.createTextMessage("x"), callback(heard, "x"));
        say("to a queue that is gone", heard.poll(PATIENCE, TimeUnit.MILLISECONDS) != null);
        all("got", s.createConsumer(queue()), 4);
    }

    private static void transactedCallback() throws Exception {
        Session s = mode(connect(), Session.SESSION_TRANSACTED);
        BlockingQueue<String> heard = new LinkedBlockingQueue<>();
        ActiveMQMessageProducer p = (ActiveMQMessageProducer) s.createProducer(queue());
        p.send(s.createTextMessage("1"), callback(heard, "1"));
        hear(heard, 1);
        s.rollback();
        p.send(s.createTextMessage("2"), callback(heard, "2"));
        hear(heard, 1);
        s.commit();
        left(queue(), 1);
    }

    private static void options(String options) throws Exception {
        Session s = auto(connect(options));
        MessageConsumer k = s.createConsumer(queue());
        String[] texts = new String[20];
        for (int i = 0; i < texts.length; i++) {
            texts[i] = i + " " + "x".repeat(300);
        }
        send(s, queue(), texts);
        int n = 0;
        for (String text : texts) {
            Message m = k.receive(PATIENCE);
            n += m != null && ((TextMessage) m).getText().equals(text) ? 1 : 0;
        }
        say("in order", n);
    }

    private static void exclusive() throws Exception {
        MessageConsumer a = auto(connect("jms.exclusiveConsumer=true")).createConsumer(queue());
        MessageConsumer b = auto(connect("jms.exclusiveConsumer=true")).createConsumer(queue());
        send(queue(), "1", "2");
        all("first", a, 2);
        all("second", b, 0);
    }

    private static void consumers() throws Exception {
        BlockingQueue<String> heard = new LinkedBlockingQueue<>();
        ConsumerEventSource source = new ConsumerEventSource(connect(), queue());
        source.setConsumerListener(e -> heard.add((e.isStarted() ? "started" : "stopped") + " " + e.getConsumerCount() + " " + e.getDestination()));
        MessageConsumer before = session().createConsumer(queue());
        source.start();
        hear(heard, 1);
        MessageConsumer k = session().createConsumer(queue());
        hear(heard, 1);
        k.close();
        hear(heard, 1);
        before.close();
        hear(heard, 1);
        source.stop();
    }

    private static void producers() throws Exception {
        BlockingQueue<String> heard = new LinkedBlockingQueue<>();
        ProducerEventSource source = new ProducerEventSource(connect(), queue());
        source.setProducerListener(e -> heard.add((e.isStarted() ? "started" : "stopped") + " " + e.getProducerCount() + " " + e.getDestination()));
        source.start();
        javax.jms.MessageProducer p = session().createProducer(queue());
        hear(heard, 1);
        p.close();
        hear(heard, 1);
        source.stop();
    }

    private static void destinations() throws Exception {
        ActiveMQConnection c = connect();
        send(queue(".old"), "1");
        DestinationSource source = c.getDestinationSource();
        BlockingQueue<String> heard = new LinkedBlockingQueue<>();
        source.setDestinationListener(e -> {
            if (e.getDestination().equals(queue(".new"))) {
                heard.add((e.isAddOperation() ? "added " : "removed ") + e.getDestination());
            }
        });
        send(queue(".new"), "1");
        hear(heard, 1);
        Set<String> names = new TreeSet<>();
        for (ActiveMQQueue q : source.getQueues()) {
            if (q.getPhysicalName().startsWith(queue().getPhysicalName())) {
                names.add(q.getPhysicalName());
            }
        }
        say("queues", names);
        c.destroyDestination(queue(".new"));
        hear(heard, 1);
    }

    /** As application servers do it. */
    private static void pool() throws Exception {
        ActiveMQConnection c = connect();
        BlockingQueue<String> heard = new LinkedBlockingQueue<>();
        BlockingQueue<String> running = new LinkedBlockingQueue<>();
        Session s = auto(c);
        s.setMessageListener(m -> {
            try {
                running.add(show(m));
            } catch (JMSException e) {
                running.add(thrown(e));
            }
        });
        send(queue(), "1", "2", "3");
        var consumer = c.createConnectionConsumer(queue(), null, () -> new ServerSession() {
            @Override
            public Session getSession() {
                return s;
            }

            @Override
            public void start() {
                s.run();
                running.drainTo(heard); // the session has now acknowledged them
            }
        }, 1);
        hear(heard, 3);
        consumer.close();
        c.close();
        left(queue(), 0);
    }

    private static void transformed() throws Exception {
        ActiveMQConnection c = connect();
        c.setTransformer(new MessageTransformerSupport() {
            @Override
            public Message producerTransform(Session s, javax.jms.MessageProducer p, Message m) throws JMSException {
                return s.createTextMessage("<" + ((TextMessage) m).getText() + ">");
            }

            @Override
            public Message consumerTransform(Session s, MessageConsumer k, Message m) throws JMSException {
                return s.createTextMessage(((TextMessage) m).getText() + "!");
            }
        });
        Session s = auto(c);
        send(s, queue(), "1");
        all("got", s.createConsumer(queue()), 1);
    }
}
