package compare;

import static compare.Stage.*;

import java.util.Collections;
import java.util.TreeMap;
import javax.jms.DeliveryMode;
import javax.jms.Destination;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.advisory.AdvisorySupport;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.command.ActiveMQTopic;
import org.apache.activemq.command.DataStructure;

/** Advisories, as far as Advisories.java does not show them. */
class Advised {
    static void play() {
        part("advised of messages", Advised::messages);
        part("advised of messages of a topic", Advised::topics);
        part("advised that nobody consumes", Advised::nobody);
        part("advised of temporary destinations", Advised::temporary);
        part("advised of destinations", Advised::destinations);
        part("sending to advisories", Advised::sending);
    }

    /** Says the next advisories of a topic. */
    private static void next(String what, MessageConsumer k, int n) throws Exception {
        for (int i = 0; i <= n; i++) {
            ActiveMQMessage m = (ActiveMQMessage) (i < n ? k.receive(PATIENCE) : more(k));
            if (m == null) {
                if (i < n) {
                    say(what, "nothing");
                }
                return;
            }
            TreeMap<String, Object> properties = new TreeMap<>();
            for (Object name : Collections.list(m.getPropertyNames())) {
                properties.put(name.toString(), Typed.text(m.getObjectProperty(name.toString())).replaceAll("^String .*(URL|:[0-9]+).*", "String …"));
            }
            DataStructure d = m.getDataStructure();
            say(what, m.getJMSType() + " " + (d == null ? null : d.getClass().getSimpleName()) + " " + properties + " mode " + m.getJMSDeliveryMode() + " priority " + m.getJMSPriority() + " reply " + m.getJMSReplyTo());
        }
    }

    private static MessageConsumer listen(Session s, ActiveMQTopic t) throws Exception {
        return s.createConsumer(t);
    }

    private static void messages() throws Exception {
        Session s = session();
        MessageConsumer consumed = listen(s, AdvisorySupport.getMessageConsumedAdvisoryTopic((Destination) queue()));
        MessageConsumer delivered = listen(s, AdvisorySupport.getMessageDeliveredAdvisoryTopic((Destination) queue()));
        MessageConsumer dispatched = listen(s, new ActiveMQTopic("ActiveMQ.Advisory.MessageDispatched.Queue." + queue().getPhysicalName()));
        send(queue(), "1");
        next("delivered", delivered, 1);
        take("got", s.createConsumer(queue()), 1);
        next("consumed", consumed, 1);
        next("dispatched", dispatched, 0);
    }

    private static void topics() throws Exception {
        Session s = session();
        MessageConsumer consumed = listen(s, AdvisorySupport.getMessageConsumedAdvisoryTopic((Destination) topic()));
        MessageConsumer delivered = listen(s, AdvisorySupport.getMessageDeliveredAdvisoryTopic((Destination) topic()));
        MessageConsumer k = s.createConsumer(topic());
        send(topic(), "1");
        take("got", k, 1);
        next("delivered", delivered, 1);
        next("consumed", consumed, 1);
    }

    private static void nobody() throws Exception {
        Session s = session();
        MessageConsumer q = listen(s, AdvisorySupport.getNoQueueConsumersAdvisoryTopic((Destination) queue()));
        MessageConsumer t = listen(s, AdvisorySupport.getNoTopicConsumersAdvisoryTopic((Destination) topic()));
        send(queue(), "1");
        next("queue", q, 1);
        MessageProducer p = s.createProducer(topic());
        p.send(s.createTextMessage("1"), DeliveryMode.NON_PERSISTENT, 4, 0);
        next("topic", t, 1);
    }

    private static void temporary() throws Exception {
        Session s = session();
        MessageConsumer k = listen(s, new ActiveMQTopic("ActiveMQ.Advisory.TempQueue"));
        ActiveMQConnection c = connect();
        auto(c).createTemporaryQueue();
        next("made", k, 1);
        c.close();
        next("gone", k, 1);
    }

    private static void destinations() throws Exception {
        Session s = session();
        MessageConsumer k = listen(s, new ActiveMQTopic("ActiveMQ.Advisory.Topic"));
        while (more(k) != null) {
            // what is there already
        }
        ActiveMQConnection c = connect();
        MessageConsumer l = auto(c).createConsumer(topic());
        next("made", k, 1);
        l.close();
        c.destroyDestination(topic());
        next("deleted", k, 1);
    }

    private static void sending() throws Exception {
        Session s = session();
        ActiveMQTopic t = new ActiveMQTopic("ActiveMQ.Advisory.Mine");
        MessageConsumer k = s.createConsumer(t);
        tries("send", () -> send(s, t, "1"));
        all("got", k, 1);
    }
}
