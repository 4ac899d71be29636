import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import javax.jms.Connection;
import javax.jms.DeliveryMode;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Queue;
import javax.jms.Session;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.advisory.ConsumerEventSource;
import org.apache.activemq.advisory.DestinationSource;
import org.apache.activemq.advisory.ProducerEventSource;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.command.ActiveMQTextMessage;
import org.apache.activemq.command.ConnectionInfo;
import org.apache.activemq.command.ConsumerInfo;
import org.apache.activemq.command.DataStructure;
import org.apache.activemq.command.DestinationInfo;
import org.apache.activemq.command.ProducerInfo;
import org.apache.activemq.command.RemoveInfo;

/**
 * Listens to advisories as tools do, and prints what they say. advisories.txt has what ActiveMQ itself says.
 */
public class Advisories {
    static String url;
    static Session session;

    public static void main(String[] args) throws Exception {
        url = args[0];
        ActiveMQConnection watcher = connect("watcher");
        session = watcher.createSession(false, Session.AUTO_ACKNOWLEDGE);
        Queue q = session.createQueue("advisories.q");

        MessageConsumer connections = listen("Connection");
        show(connections);
        MessageConsumer queues = listen("Queue");
        session.createConsumer(q).close();
        await(queues, "advisories.q");
        MessageConsumer consumers = listen("Consumer.Queue.advisories.q");
        MessageConsumer producers = listen("Producer.Queue.advisories.q");
        MessageConsumer dead = listen("MessageDLQd.Queue.advisories.q");
        MessageConsumer expired = listen("Expired.Queue.advisories.q");

        ActiveMQConnection c = connect("client");
        show(connections);
        Session s = c.createSession(true, Session.SESSION_TRANSACTED);
        MessageProducer p = s.createProducer(q);
        show(producers);
        MessageConsumer k = s.createConsumer(session.createQueue("advisories.q?consumer.exclusive=true&consumer.priority=3"), "a = 1");
        show(consumers);
        k.close();
        show(consumers);

        p.send(s.createTextMessage("poison"));
        s.commit();
        k = s.createConsumer(q);
        show(consumers);
        for (int i = 0; i < 2; i++) { // as often as it may be delivered
            k.receive(60000);
            s.rollback();
        }
        show(dead);
        k.close();
        show(consumers);
        p.send(s.createTextMessage("late"), DeliveryMode.PERSISTENT, 4, 1);
        s.commit();
        Thread.sleep(50);
        k = s.createConsumer(q);
        show(consumers);
        show(expired);
        p.close();
        show(producers);

        events(watcher, c, q);
        c.close();
        show(consumers);
        show(connections);
        System.exit(0);
    }

    /** Uses the classes that ActiveMQ's client has for tools. */
    static void events(ActiveMQConnection watcher, Connection c, Queue q) throws Exception {
        BlockingQueue<String> heard = new LinkedBlockingQueue<>();
        ConsumerEventSource consumers = new ConsumerEventSource(watcher, q);
        consumers.setConsumerListener(e -> heard.add((e.isStarted() ? "a consumer more: " : "a consumer less: ") + e.getConsumerCount()));
        consumers.start();
        say(heard.poll(60, TimeUnit.SECONDS));
        ProducerEventSource producers = new ProducerEventSource(watcher, q);
        producers.setProducerListener(e -> heard.add((e.isStarted() ? "a producer more: " : "a producer less: ") + e.getProducerCount()));
        producers.start();
        Session s = c.createSession(false, Session.AUTO_ACKNOWLEDGE);
        MessageProducer p = s.createProducer(q);
        say(heard.poll(60, TimeUnit.SECONDS));
        p.close();
        say(heard.poll(60, TimeUnit.SECONDS));
        MessageConsumer k = s.createConsumer(q);
        say(heard.poll(60, TimeUnit.SECONDS));
        k.close();
        say(heard.poll(60, TimeUnit.SECONDS));
        consumers.stop();
        producers.stop();
        DestinationSource destinations = new DestinationSource(watcher);
        watcher.stop(); // the client can leave a message undelivered while it adds listeners to a running session
        destinations.start();
        watcher.start();
        for (int i = 0; i < 6000 && !destinations.getQueues().contains(q); i++) {
            Thread.sleep(10);
        }
        say("the queue is " + (destinations.getQueues().contains(q) ? "known" : "unknown"));
        destinations.stop();
    }

    static ActiveMQConnection connect(String id) throws JMSException {
        ActiveMQConnectionFactory f = new ActiveMQConnectionFactory("user", "secret", url);
        f.setClientID(id);
        f.getRedeliveryPolicy().setMaximumRedeliveries(1);
        f.getRedeliveryPolicy().setInitialRedeliveryDelay(0);
        ActiveMQConnection c = (ActiveMQConnection) f.createConnection();
        c.start();
        return c;
    }

    static MessageConsumer listen(String topic) throws JMSException {
        return session.createConsumer(session.createTopic("ActiveMQ.Advisory." + topic));
    }

    static void say(Object text) {
        System.out.println(text);
    }

    /** Waits until a queue is told of; what others there are depends on what ran before. */
    static void await(MessageConsumer queues, String name) throws JMSException {
        for (Message m = queues.receive(60000); m != null; m = queues.receive(60000)) {
            DestinationInfo d = (DestinationInfo) ((ActiveMQMessage) m).getDataStructure();
            if (d.getDestination().getPhysicalName().equals(name)) {
                say(describe(d));
                return;
            }
        }
        say("the queue is not told of");
    }

    static void show(MessageConsumer k) throws Exception {
        ActiveMQMessage m = (ActiveMQMessage) k.receive(60000);
        if (m == null) {
            say("no advisory");
            return;
        }
        List<String> properties = new ArrayList<>();
        for (String name : new String[] {"originBrokerName", "originBrokerId", "originBrokerURL", "consumerCount", "producerCount"}) {
            Object v = m.getProperty(name);
            if (v != null) {
                properties.add(name + (v instanceof Integer ? "=" + v : ""));
            }
        }
        say(m.getDestination().getPhysicalName().replace("ActiveMQ.Advisory.", "") + " " + m.getType() + " " + properties);
        say("    " + describe(m.getDataStructure()));
    }

    static String describe(DataStructure d) {
        if (d instanceof ConnectionInfo i) {
            return "connection " + i.getClientId() + " " + i.getUserName() + (i.getPassword() == null || i.getPassword().isEmpty() ? "" : " and the password") + " at " + i.getClientIp().replaceAll("[0-9]+$", "…")
                + " id " + (i.getConnectionId() != null);
        } else if (d instanceof ConsumerInfo i) {
            return "consumer of " + i.getDestination().getQualifiedName().replaceAll("\\?.*", "") + " prefetch " + i.getPrefetchSize() + " selector " + i.getSelector()
                + " exclusive " + i.isExclusive() + " priority " + i.getPriority() + " browser " + i.isBrowser() + " path " + i.getBrokerPath();
        } else if (d instanceof ProducerInfo i) {
            return "producer to " + i.getDestination().getQualifiedName();
        } else if (d instanceof RemoveInfo i) {
            return "end of a " + i.getObjectId().getClass().getSimpleName();
        } else if (d instanceof DestinationInfo i) {
            return (i.isAddOperation() ? "new " : "deleted ") + i.getDestination().getQualifiedName();
        } else if (d instanceof ActiveMQTextMessage m) {
            return "text message to " + m.getDestination().getQualifiedName() + " body " + (m.getContent() != null) + " id " + (m.getMessageId() != null);
        }
        return "" + d;
    }
}
