package compare;

import static compare.Stage.*;

import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import javax.jms.DeliveryMode;
import javax.jms.Destination;
import javax.jms.MapMessage;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import org.apache.activemq.ScheduledMessage;
import org.apache.activemq.command.ActiveMQMessage;

/** Messages for later, and the list of them. */
class Scheduling {
    private static final long SOON = 1500; // ActiveMQ counts a delay from the last full second
    private static final long HOUR = 3600000;

    static void play() {
        part("later, with everything on it", Scheduling::whole);
        part("later in a transaction", Scheduling::transacted);
        part("later to a topic", Scheduling::topics);
        part("later to several queues", Scheduling::several);
        part("later than it lives", Scheduling::expired);
        part("later for a selector", Scheduling::selected);
        part("several times", Scheduling::repeated);
        part("the list of schedules", Scheduling::browse);
        part("schedules are taken back", Scheduling::remove);
        part("a cron line", Scheduling::cron);
    }

    private static Message later(Session s, String text, long delay) throws Exception {
        Message m = s.createTextMessage(text);
        m.setLongProperty(ScheduledMessage.AMQ_SCHEDULED_DELAY, delay);
        return m;
    }

    private static List<String> names(Message m) throws Exception {
        return Collections.list(m.getPropertyNames()).stream().map(String::valueOf).sorted().toList();
    }

    private static void whole() throws Exception {
        Session s = session();
        MapMessage m = s.createMapMessage();
        m.setInt("n", 7);
        m.setLongProperty(ScheduledMessage.AMQ_SCHEDULED_DELAY, SOON);
        m.setStringProperty("mine", "kept");
        m.setJMSCorrelationID("c");
        m.setJMSType("kind");
        m.setJMSReplyTo(queue(".replies"));
        m.setStringProperty("JMSXGroupID", "g");
        s.createProducer(queue()).send(m, DeliveryMode.NON_PERSISTENT, 8, HOUR);
        ActiveMQMessage got = (ActiveMQMessage) s.createConsumer(queue()).receive(PATIENCE);
        say("got", ((MapMessage) got).getInt("n") + " " + names(got) + " " + got.getJMSCorrelationID() + " " + got.getJMSType() + " " + got.getJMSReplyTo() + " " + got.getStringProperty("JMSXGroupID"));
        say("headers", got.getJMSDestination() + " " + got.getOriginalDestination() + " mode " + got.getJMSDeliveryMode() + " priority " + got.getJMSPriority() + " again " + got.getJMSRedelivered());
        say("times", (got.getJMSTimestamp() == m.getJMSTimestamp()) + " " + (got.getJMSExpiration() - got.getJMSTimestamp()));
    }

    private static void transacted() throws Exception {
        Session s = mode(connect(), Session.SESSION_TRANSACTED);
        MessageProducer p = s.createProducer(queue());
        p.send(later(s, "never", SOON));
        s.rollback();
        p.send(later(s, "late", SOON));
        p.send(s.createTextMessage("at once"));
        s.commit();
        all("got", session().createConsumer(queue()), 2);
    }

    private static void topics() throws Exception {
        Session s = session();
        MessageConsumer k = s.createConsumer(topic());
        s.createProducer(topic()).send(later(s, "1", SOON));
        all("got", k, 1);
    }

    private static void several() throws Exception {
        Session s = session();
        Destination both = s.createQueue(queue(".a").getPhysicalName() + "," + queue(".b").getPhysicalName());
        s.createProducer(both).send(later(s, "1", SOON));
        for (String name : new String[] {".a", ".b"}) {
            ActiveMQMessage m = (ActiveMQMessage) all(name, s.createConsumer(queue(name)), 1).get(0);
            say("from", m == null ? m : m.getJMSDestination() + " " + m.getOriginalDestination());
        }
    }

    private static void expired() throws Exception {
        Session s = session();
        MessageProducer p = s.createProducer(queue());
        p.send(later(s, "short", 2 * SOON), DeliveryMode.PERSISTENT, 4, SOON);
        p.send(later(s, "long", 2 * SOON + 500), DeliveryMode.PERSISTENT, 4, HOUR);
        all("got", s.createConsumer(queue()), 2);
    }

    private static void selected() throws Exception {
        Session s = session();
        Message m = later(s, "1", SOON);
        m.setIntProperty("n", 1);
        s.createProducer(queue()).send(m);
        MessageConsumer other = s.createConsumer(queue(), "n = 2");
        all("got", s.createConsumer(queue(), "n = 1"), 1);
        all("other", other, 0);
    }

    private static void repeated() throws Exception {
        Session s = session();
        Message m = later(s, "1", SOON);
        m.setLongProperty(ScheduledMessage.AMQ_SCHEDULED_PERIOD, 50);
        m.setIntProperty(ScheduledMessage.AMQ_SCHEDULED_REPEAT, 3);
        s.createProducer(queue()).send(m);
        Set<String> ids = new HashSet<>();
        for (Message got : all("got", s.createConsumer(queue()), 4)) {
            ids.add(got.getJMSMessageID());
        }
        say("ids", ids.size());
    }

    /** Asks the scheduler for something. Its answers, if there are any, go to a queue of this part. */
    private static void manage(Session s, String action, String... properties) throws Exception {
        Message m = s.createMessage();
        m.setStringProperty(ScheduledMessage.AMQ_SCHEDULER_ACTION, action);
        for (int i = 0; i < properties.length; i += 2) {
            m.setStringProperty(properties[i], properties[i + 1]);
        }
        m.setJMSReplyTo(queue(".jobs"));
        s.createProducer(s.createTopic(ScheduledMessage.AMQ_SCHEDULER_MANAGEMENT_DESTINATION)).send(m);
    }

    private static String hoursFromNow(int hours) {
        return Long.toString(System.currentTimeMillis() + hours * HOUR);
    }

    private static void browse() throws Exception {
        Session s = session();
        MessageProducer p = s.createProducer(queue());
        for (int hours = 1; hours <= 3; hours++) {
            p.send(later(s, "" + hours, hours * HOUR));
        }
        MessageConsumer k = s.createConsumer(queue(".jobs"));
        manage(s, ScheduledMessage.AMQ_SCHEDULER_ACTION_BROWSE);
        for (Message m : all("all", k, 3)) {
            say("job", names(m) + " " + m.getObjectProperty(ScheduledMessage.AMQ_SCHEDULED_DELAY) + " " + m.getJMSDestination() + " " + ((ActiveMQMessage) m).getOriginalDestination());
        }
        manage(s, ScheduledMessage.AMQ_SCHEDULER_ACTION_BROWSE, ScheduledMessage.AMQ_SCHEDULER_ACTION_START_TIME, hoursFromNow(0), ScheduledMessage.AMQ_SCHEDULER_ACTION_END_TIME,
            Long.toString(System.currentTimeMillis() + 5 * HOUR / 2));
        all("for two and a half hours", k, 2);
        manage(s, ScheduledMessage.AMQ_SCHEDULER_ACTION_REMOVEALL);
        manage(s, ScheduledMessage.AMQ_SCHEDULER_ACTION_BROWSE);
        all("after their end", k, 0);
    }

    private static void remove() throws Exception {
        Session s = session();
        MessageProducer p = s.createProducer(queue());
        p.send(later(s, "1", HOUR));
        p.send(later(s, "2", 2 * HOUR));
        MessageConsumer k = s.createConsumer(queue(".jobs"));
        manage(s, ScheduledMessage.AMQ_SCHEDULER_ACTION_BROWSE);
        Message first = all("jobs", k, 2).get(0);
        manage(s, ScheduledMessage.AMQ_SCHEDULER_ACTION_REMOVE, ScheduledMessage.AMQ_SCHEDULED_ID, first.getStringProperty(ScheduledMessage.AMQ_SCHEDULED_ID));
        tries("one that is not there", () -> manage(s, ScheduledMessage.AMQ_SCHEDULER_ACTION_REMOVE, ScheduledMessage.AMQ_SCHEDULED_ID, "ID:nothing"));
        manage(s, ScheduledMessage.AMQ_SCHEDULER_ACTION_BROWSE);
        all("then", k, 1);
        manage(s, ScheduledMessage.AMQ_SCHEDULER_ACTION_REMOVEALL, ScheduledMessage.AMQ_SCHEDULER_ACTION_START_TIME, hoursFromNow(1), ScheduledMessage.AMQ_SCHEDULER_ACTION_END_TIME, hoursFromNow(3));
        manage(s, ScheduledMessage.AMQ_SCHEDULER_ACTION_BROWSE);
        all("at last", k, 0);
        tries("nonsense", () -> manage(s, "DANCE"));
        all("got", s.createConsumer(queue()), 0);
    }

    /** The next of these is far away. */
    private static void cron() throws Exception {
        Session s = session();
        MessageProducer p = s.createProducer(queue());
        for (String line : new String[] {"0 0 29 2 *", "0 0 1 1 0", "0 12 * *", "60 * * * *", "*/5 * * * 1-5", "0 0 * jan sun", "@daily"}) {
            Message m = s.createTextMessage(line);
            m.setStringProperty(ScheduledMessage.AMQ_SCHEDULED_CRON, line);
            tries(line, () -> p.send(m));
        }
        manage(s, ScheduledMessage.AMQ_SCHEDULER_ACTION_REMOVEALL);
    }
}
