package compare;

import static compare.Stage.*;

import javax.jms.DeliveryMode;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Queue;
import javax.jms.Session;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ScheduledMessage;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.command.ActiveMQQueue;

/** Sending, also to several places, and later. */
class Sending {
    static void play() {
        part("headers after a send", Sending::headers);
        part("without ids and times", Sending::disabled);
        part("sent on", Sending::forwarded);
        part("sent twice", Sending::twice);
        part("several destinations", Sending::composite);
        part("composite destinations with holes", Sending::holes);
        part("queues and topics in one name", Sending::mixed);
        part("a producer without a destination", Sending::anonymous);
        part("later", Sending::delayed);
        part("wrong schedules", Sending::wrongSchedules);
        part("what others cannot read in a transaction", Sending::transacted);
        part("compressed", Sending::compressed);
        part("a body of many megabytes", Sending::big);
    }

    private static void headers() throws Exception {
        Session s = session();
        MessageProducer p = s.createProducer(queue());
        Message m = s.createTextMessage("1");
        m.setJMSDestination(s.createQueue("elsewhere"));
        m.setJMSMessageID("ID:mine");
        m.setJMSTimestamp(5);
        m.setJMSPriority(2);
        m.setJMSDeliveryMode(DeliveryMode.NON_PERSISTENT);
        m.setJMSRedelivered(true);
        p.send(m);
        say("sent", m.getJMSDestination() + " " + m.getJMSMessageID() + " " + m.getJMSTimestamp() + " " + m.getJMSPriority() + " " + m.getJMSDeliveryMode() + " " + m.getJMSRedelivered());
        ActiveMQMessage got = (ActiveMQMessage) s.createConsumer(queue()).receive(PATIENCE);
        say("received", got.getJMSDestination() + " " + got.getJMSMessageID().equals(m.getJMSMessageID()) + " " + (got.getJMSTimestamp() == m.getJMSTimestamp()) + " " + got.getJMSPriority() + " " + got.getJMSDeliveryMode() + " " + got.getJMSRedelivered());
        say("original", got.getOriginalDestination() + " " + got.getOriginalTransactionId() + " " + got.getTransactionId());
        say("times", (got.getArrival() > 0) + " " + (got.getBrokerInTime() > 0) + " " + (got.getBrokerOutTime() >= got.getBrokerInTime()) + " " + got.isDroppable() + " " + got.getTargetConsumerId());
        say("user", got.getUserID() + " " + got.getStringProperty("JMSXUserID"));
    }

    private static void disabled() throws Exception {
        Session s = session();
        MessageProducer p = s.createProducer(queue());
        p.setDisableMessageID(true);
        p.setDisableMessageTimestamp(true);
        Message m = s.createTextMessage("1");
        p.send(m);
        p.send(m, DeliveryMode.PERSISTENT, 4, 100000);
        for (Message got : all("got", s.createConsumer(queue()), 2)) {
            say("received", got.getJMSMessageID() + " " + got.getJMSTimestamp() + " " + got.getJMSExpiration());
        }
    }

    private static void forwarded() throws Exception {
        send(queue(".a"), "1");
        Session s = session();
        Message m = s.createConsumer(queue(".a")).receive(PATIENCE);
        String first = m.getJMSMessageID();
        tries("as it is", () -> s.createProducer(queue(".b")).send(m));
        ActiveMQMessage got = (ActiveMQMessage) s.createConsumer(queue(".b")).receive(PATIENCE);
        say("received", show(got) + " " + got.getJMSDestination() + " " + got.getOriginalDestination() + " same id " + first.equals(got.getJMSMessageID()));
    }

    private static void twice() throws Exception {
        Session s = session();
        MessageProducer p = s.createProducer(queue());
        Message m = s.createTextMessage("1");
        p.send(m);
        String first = m.getJMSMessageID();
        p.send(m);
        say("another id", !first.equals(m.getJMSMessageID()));
        all("got", s.createConsumer(queue()), 2);
    }

    private static void composite() throws Exception {
        Session s = session();
        Queue all = s.createQueue(queue(".a").getPhysicalName() + "," + queue(".b").getPhysicalName() + ",topic://" + topic(".c").getPhysicalName());
        MessageConsumer t = s.createConsumer(topic(".c"));
        send(s, all, "1");
        for (MessageConsumer k : new MessageConsumer[] {s.createConsumer(queue(".a")), s.createConsumer(queue(".b")), t}) {
            ActiveMQMessage m = (ActiveMQMessage) k.receive(PATIENCE);
            say("got", m == null ? m : m.getJMSDestination() + " " + m.getOriginalDestination());
        }
    }

    private static void holes() throws Exception {
        Session s = session();
        String a = queue(".a").getPhysicalName();
        for (String name : new String[] {a + ",", "," + a, a + ",," + a, a + "," + a, a + ", " + a + ".b", ",", a + ",*"}) {
            tries(name, () -> send(s, s.createQueue(name), name));
        }
        MessageConsumer k = s.createConsumer(new ActiveMQQueue(a));
        for (Message m = k.receive(PATIENCE); m != null; m = more(k)) {
            say("got", show(m));
        }
    }

    private static void mixed() throws Exception {
        Session s = session();
        for (String name : new String[] {"queue://" + queue(".a").getPhysicalName(), "topic://" + queue(".b").getPhysicalName(), "temp-queue://x", "queue://", "nonsense://x"}) {
            asks(name, () -> {
                Queue q = s.createQueue(name);
                send(s, q, "1");
                return q.getQueueName() + " " + q;
            });
        }
        all("a", s.createConsumer(queue(".a")), 1);
    }

    private static void anonymous() throws Exception {
        Session s = session();
        MessageProducer p = s.createProducer(null);
        tries("without a destination", () -> p.send(s.createTextMessage("1")));
        tries("to null", () -> p.send(null, s.createTextMessage("1")));
        tries("null", () -> p.send(queue(), null));
        tries("to a queue", () -> p.send(queue(), s.createTextMessage("1")));
        MessageProducer named = s.createProducer(queue());
        tries("to another queue", () -> named.send(queue(".b"), s.createTextMessage("1")));
    }

    private static void delayed() throws Exception {
        Session s = session();
        Message m = s.createTextMessage("late");
        m.setLongProperty(ScheduledMessage.AMQ_SCHEDULED_DELAY, 300);
        m.setLongProperty(ScheduledMessage.AMQ_SCHEDULED_PERIOD, 100);
        m.setIntProperty(ScheduledMessage.AMQ_SCHEDULED_REPEAT, 2);
        m.setStringProperty("mine", "kept");
        s.createProducer(queue()).send(m);
        MessageConsumer k = s.createConsumer(queue());
        for (Message got : all("got", k, 3)) {
            say("names", java.util.Collections.list(got.getPropertyNames()).stream().map(String::valueOf).sorted().toList() + " same id " + got.getJMSMessageID().equals(m.getJMSMessageID()));
        }
    }

    private static void wrongSchedules() throws Exception {
        Session s = session();
        Object[][] all = {{ScheduledMessage.AMQ_SCHEDULED_DELAY, "soon"}, {ScheduledMessage.AMQ_SCHEDULED_DELAY, -5L}, {ScheduledMessage.AMQ_SCHEDULED_DELAY, "100"}, {ScheduledMessage.AMQ_SCHEDULED_CRON, "x"},
            {ScheduledMessage.AMQ_SCHEDULED_CRON, ""}, {ScheduledMessage.AMQ_SCHEDULED_PERIOD, 10L}, {ScheduledMessage.AMQ_SCHEDULED_REPEAT, 1}, {ScheduledMessage.AMQ_SCHEDULED_DELAY, 0L}};
        MessageConsumer k = s.createConsumer(queue());
        for (Object[] p : all) {
            Message m = s.createTextMessage("1");
            tries(p[0] + "=" + p[1], () -> {
                m.setObjectProperty((String) p[0], p[1]);
                s.createProducer(queue()).send(m);
                take("    got", k, 1);
            });
        }
    }

    private static void transacted() throws Exception {
        Session s = mode(connect(), Session.SESSION_TRANSACTED);
        send(s, queue(), "1");
        MessageConsumer k = session().createConsumer(queue());
        all("before the commit", k, 0);
        s.commit();
        ActiveMQMessage m = (ActiveMQMessage) k.receive(PATIENCE);
        say("after it", show(m));
        if (m != null) {
            say("its transaction", m.getTransactionId() + " " + m.getOriginalTransactionId() + " " + m.getObjectProperty("JMSXProducerTXID"));
        }
    }

    private static void compressed() throws Exception {
        ActiveMQConnection c = connect("jms.useCompression=true");
        Session s = auto(c);
        MessageProducer p = s.createProducer(queue());
        javax.jms.MapMessage map = s.createMapMessage();
        map.setString("a", "b".repeat(100));
        javax.jms.StreamMessage stream = s.createStreamMessage();
        stream.writeString("b".repeat(100));
        javax.jms.BytesMessage bytes = s.createBytesMessage();
        bytes.writeBytes(new byte[100]);
        for (Message m : new Message[] {s.createTextMessage("b".repeat(100)), map, stream, bytes, s.createObjectMessage("b".repeat(100)), s.createMessage()}) {
            p.send(m);
        }
        MessageConsumer k = s.createConsumer(queue());
        for (int i = 0; i < 6; i++) {
            ActiveMQMessage m = (ActiveMQMessage) k.receive(PATIENCE);
            say(m.getClass().getSimpleName(), Typed.body(m) + " compressed " + m.isCompressed());
        }
    }

    private static void big() throws Exception {
        Session s = session();
        javax.jms.BytesMessage m = s.createBytesMessage();
        m.writeBytes(new byte[30 << 20]);
        s.createProducer(queue()).send(m);
        say("bytes", ((javax.jms.BytesMessage) s.createConsumer(queue()).receive(30000)).getBodyLength());
    }
}
