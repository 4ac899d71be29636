package compare;

import static compare.Stage.*;

import java.util.Collections;
import javax.jms.DeliveryMode;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.command.ActiveMQDestination;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.command.ActiveMQQueue;

/** What becomes of messages that nobody manages to handle. */
class Redelivering {
    static void play() {
        part("never redelivered", () -> limited(0));
        part("redelivered once", () -> limited(1));
        part("redelivered by default", () -> rolledBack("", 8));
        part("redelivered for ever", () -> rolledBack("jms.redeliveryPolicy.maximumRedeliveries=-1", 9));
        part("a dead letter", () -> deadLetter(DeliveryMode.PERSISTENT));
        part("a dead letter that is not persistent", () -> deadLetter(DeliveryMode.NON_PERSISTENT));
        part("an expired message", Redelivering::expired);
        part("recover until it is dead", Redelivering::recovered);
        part("a policy for one queue", Redelivering::policyMap);
        part("without blocking", Redelivering::nonBlocking);
        part("redelivered by the broker", Redelivering::plugin);
        part("counted over several consumers", Redelivering::counted);
        part("a dead letter is rolled back", Redelivering::deadAgain);
        part("dead letters of a topic", Redelivering::durable);
    }

    private static final String AT_ONCE = "jms.redeliveryPolicy.initialRedeliveryDelay=0&jms.redeliveryPolicy.redeliveryDelay=0";

    private static void limited(int times) throws Exception {
        rolledBack("jms.redeliveryPolicy.maximumRedeliveries=" + times, times + 2);
    }

    /** Rolls the first message back as often as it comes, at most so many times. */
    private static void rolledBack(String options, int most) throws Exception {
        send(queue(), "bad", "good");
        Session s = mode(connect(AT_ONCE + "&" + options), Session.SESSION_TRANSACTED);
        MessageConsumer k = s.createConsumer(queue());
        for (int i = 0; i < most; i++) {
            Message m = k.receive(PATIENCE);
            say("got", show(m));
            if (show(m).startsWith("good")) {
                s.commit();
                break;
            }
            s.rollback();
        }
        s.close();
        dead(1);
    }

    /** Says what the queue of this part has as dead letters. */
    private static void dead(int n) throws Exception {
        Session s = session();
        MessageConsumer k = s.createConsumer(new ActiveMQQueue("DLQ." + queue().getPhysicalName()));
        for (int i = 0; i <= n; i++) {
            ActiveMQMessage m = (ActiveMQMessage) (i < n ? k.receive(PATIENCE) : more(k));
            say("dead", show(m));
            if (m != null) {
                say("    cause", m.getStringProperty("dlqDeliveryFailureCause"));
                say("    names", Collections.list(m.getPropertyNames()).stream().map(String::valueOf).sorted().toList());
                say("    headers", m.getJMSDestination() + " " + m.getOriginalDestination() + " mode " + m.getJMSDeliveryMode() + " priority " + m.getJMSPriority()
                    + " expires " + (m.getJMSExpiration() > 0) + " " + m.getStringProperty("originalExpiration"));
            }
        }
        s.close();
    }

    private static void deadLetter(int delivery) throws Exception {
        Session s = session();
        MessageProducer p = s.createProducer(queue());
        Message m = s.createTextMessage("bad");
        m.setStringProperty("mine", "kept");
        p.send(m, delivery, 7, 1000000);
        s = mode(connect(AT_ONCE + "&jms.redeliveryPolicy.maximumRedeliveries=1"), Session.SESSION_TRANSACTED);
        MessageConsumer k = s.createConsumer(queue());
        for (int i = 0; i < 2; i++) {
            take("got", k, 1);
            s.rollback();
        }
        all("then", k, 0);
        dead(delivery == DeliveryMode.PERSISTENT ? 1 : 0);
    }

    private static void expired() throws Exception {
        Session s = session();
        MessageProducer p = s.createProducer(queue());
        p.send(s.createTextMessage("late"), DeliveryMode.PERSISTENT, 4, 1);
        p.send(s.createTextMessage("lost"), DeliveryMode.NON_PERSISTENT, 4, 1);
        Thread.sleep(20);
        all("got", s.createConsumer(queue()), 0);
        dead(1);
    }

    private static void recovered() throws Exception {
        send(queue(), "1", "2");
        Session s = mode(connect(AT_ONCE + "&jms.redeliveryPolicy.maximumRedeliveries=2"), Session.CLIENT_ACKNOWLEDGE);
        MessageConsumer k = s.createConsumer(queue());
        for (int i = 0; i < 3; i++) {
            take("got", k, 1);
            s.recover();
        }
        all("then", k, 1).get(0).acknowledge();
        dead(1);
    }

    private static void policyMap() throws Exception {
        send(queue(), "bad");
        ActiveMQConnection c = connect(AT_ONCE);
        org.apache.activemq.RedeliveryPolicy never = new org.apache.activemq.RedeliveryPolicy();
        never.setMaximumRedeliveries(0);
        c.getRedeliveryPolicyMap().put((ActiveMQDestination) queue(), never);
        Session s = mode(c, Session.SESSION_TRANSACTED);
        MessageConsumer k = s.createConsumer(queue());
        take("got", k, 1);
        s.rollback();
        all("then", k, 0);
        dead(1);
    }

    private static void nonBlocking() throws Exception {
        send(queue(), "1", "2", "3");
        Session s = mode(connect("jms.nonBlockingRedelivery=true&jms.redeliveryPolicy.initialRedeliveryDelay=400"), Session.SESSION_TRANSACTED);
        MessageConsumer k = s.createConsumer(queue());
        take("got", k, 1);
        prefetched(k, 2);
        s.rollback();
        take("then", k, 3);
        s.commit();
    }

    /** The configuration has two redeliveries for queues with this name. */
    private static void plugin() throws Exception {
        send(queue(), "bad", "good");
        Session s = mode(connect("jms.redeliveryPolicy.maximumRedeliveries=0"), Session.SESSION_TRANSACTED);
        MessageConsumer k = s.createConsumer(queue());
        for (int i = 0; i < 5; i++) {
            Message m = i < 4 ? k.receive(PATIENCE) : more(k);
            say("got", show(m));
            if (m == null) {
                break;
            }
            if (show(m).startsWith("good")) {
                s.commit();
            } else {
                s.rollback();
            }
        }
        s.close();
        dead(1);
    }

    private static void counted() throws Exception {
        send(queue(), "1");
        for (int i = 0; i < 9; i++) {
            ActiveMQConnection c = connect(AT_ONCE);
            Session s = mode(c, Session.SESSION_TRANSACTED);
            MessageConsumer k = s.createConsumer(queue());
            Message m = i < 7 ? k.receive(PATIENCE) : more(k);
            say("got", show(m));
            if (m != null && i % 2 == 0) {
                s.rollback();
            }
            c.close();
        }
        dead(1);
    }

    private static void deadAgain() throws Exception {
        send(queue(), "1");
        Session s = mode(connect(AT_ONCE + "&jms.redeliveryPolicy.maximumRedeliveries=0"), Session.SESSION_TRANSACTED);
        MessageConsumer k = s.createConsumer(queue());
        take("got", k, 1);
        s.rollback();
        k = s.createConsumer(new ActiveMQQueue("DLQ." + queue().getPhysicalName()));
        take("dead", k, 1);
        s.rollback();
        all("then", k, 0);
        s.close();
        dead(0);
        ActiveMQMessage m = (ActiveMQMessage) session().createConsumer(new ActiveMQQueue("ActiveMQ.DLQ"), "dlqDeliveryFailureCause IS NOT NULL").receive(PATIENCE);
        say("dead again", m == null ? null : m.getOriginalDestination());
    }

    private static void durable() throws Exception {
        ActiveMQConnection c = idle(AT_ONCE + "&jms.redeliveryPolicy.maximumRedeliveries=0");
        c.setClientID("redelivering");
        c.start();
        Session s = mode(c, Session.SESSION_TRANSACTED);
        MessageConsumer k = s.createDurableSubscriber(topic(), "x");
        send(topic(), "1");
        take("got", k, 1);
        s.rollback();
        all("then", k, 0);
        k.close();
        s.unsubscribe("x");
        s = session();
        k = s.createConsumer(new ActiveMQQueue("ActiveMQ.DLQ"), "dlqDeliveryFailureCause IS NOT NULL");
        ActiveMQMessage m = (ActiveMQMessage) k.receive(PATIENCE);
        say("dead", show(m) + " " + (m == null ? "" : m.getOriginalDestination() + " " + m.getStringProperty("dlqDeliveryFailureCause")));
    }
}
