package compare;

import static compare.Stage.*;

import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.function.Predicate;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageListener;
import javax.jms.MessageProducer;
import javax.jms.Session;
import javax.jms.TextMessage;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQSession;
import org.apache.activemq.ScheduledMessage;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.command.ActiveMQQueue;

/** Programs that are driven by messages, and try again what failed. */
class Retrying {
    static void play() {
        part("a listener that rolls back", () -> listener("maximumRedeliveries=2"));
        part("a listener with longer and longer pauses", () -> listener("maximumRedeliveries=3&jms.redeliveryPolicy.useExponentialBackOff=true&jms.redeliveryPolicy.backOffMultiplier=2&jms.redeliveryPolicy.maximumRedeliveryDelay=50"));
        part("others go on while one is retried", Retrying::others);
        part("a longer transaction after a rollback", Retrying::longer);
        part("acknowledge one by one in a listener", Retrying::individual);
        part("a count from before", Retrying::before);
        part("sent again later by the program", Retrying::again);
        part("dead letters are sent back", Retrying::back);
        part("dead letters by selector", Retrying::selected);
        part("a dead letter of several", Retrying::several);
        part("a group with a bad message", Retrying::group);
    }

    private static final String SOON = "jms.redeliveryPolicy.initialRedeliveryDelay=10&jms.redeliveryPolicy.redeliveryDelay=10&jms.redeliveryPolicy.";

    private static ActiveMQQueue dead() {
        return new ActiveMQQueue("DLQ." + queue().getPhysicalName());
    }

    /** Says what a listener hears, up to the message "last". */
    private static void hear(BlockingQueue<String> heard) throws Exception {
        for (String text = ""; text != null && !text.startsWith("last"); ) {
            text = heard.poll(PATIENCE, TimeUnit.MILLISECONDS);
            say("heard", text);
        }
    }

    /** Rolls back what fails, and commits the rest. */
    private static MessageListener handler(Session s, BlockingQueue<String> heard, Predicate<String> fails) {
        return m -> {
            try {
                heard.add(show(m));
                if (fails.test(show(m))) {
                    s.rollback();
                } else {
                    s.commit();
                }
            } catch (Exception e) {
                heard.add(thrown(e));
            }
        };
    }

    private static void listener(String policy) throws Exception {
        Session s = mode(connect(SOON + policy), Session.SESSION_TRANSACTED);
        BlockingQueue<String> heard = new LinkedBlockingQueue<>();
        s.createConsumer(queue()).setMessageListener(handler(s, heard, text -> text.startsWith("bad")));
        send(queue(), "good", "bad", "last");
        hear(heard);
        all("dead", session().createConsumer(dead()), 1);
    }

    /** A listener in each of two sessions. */
    private static void others() throws Exception {
        ActiveMQConnection c = connect("jms.redeliveryPolicy.initialRedeliveryDelay=3000&jms.prefetchPolicy.all=1");
        BlockingQueue<String> heard = new LinkedBlockingQueue<>();
        for (int i = 0; i < 2; i++) {
            Session s = mode(c, Session.SESSION_TRANSACTED);
            s.createConsumer(queue()).setMessageListener(handler(s, heard, "bad"::equals));
        }
        send(queue(), "bad");
        say("heard", heard.poll(PATIENCE, TimeUnit.MILLISECONDS));
        send(queue(), "1", "2", "3");
        List<String> all = new ArrayList<>();
        for (int i = 0; i < 4; i++) {
            all.add(heard.poll(PATIENCE, TimeUnit.MILLISECONDS));
        }
        say("another message comes first", !all.get(0).startsWith("bad"));
        say("heard", sorted(all));
    }

    /** It takes more messages than the prefetch. */
    private static void longer() throws Exception {
        send(queue(), "1", "2", "3", "4");
        Session s = mode(connect(SOON + "maximumRedeliveries=5&jms.prefetchPolicy.all=1"), Session.SESSION_TRANSACTED);
        MessageConsumer k = s.createConsumer(queue());
        take("got", k, 2);
        s.rollback();
        take("got", k, 4);
        s.commit();
    }

    private static void individual() throws Exception {
        ActiveMQConnection c = connect();
        Session s = mode(c, ActiveMQSession.INDIVIDUAL_ACKNOWLEDGE);
        BlockingQueue<String> heard = new LinkedBlockingQueue<>();
        s.createConsumer(queue()).setMessageListener(m -> {
            try {
                if (!show(m).startsWith("bad")) {
                    m.acknowledge();
                }
                heard.add(show(m));
            } catch (Exception e) {
                heard.add(thrown(e));
            }
        });
        send(queue(), "1", "bad", "last");
        hear(heard);
        c.close();
        left(queue(), 1);
    }

    /** One consumer has tried it more often than the next one wants. */
    private static void before() throws Exception {
        send(queue(), "bad", "good");
        Session s = mode(connect(SOON + "maximumRedeliveries=9"), Session.SESSION_TRANSACTED);
        MessageConsumer k = s.createConsumer(queue());
        for (int i = 0; i < 4; i++) {
            take("first", k, 1);
            s.rollback();
        }
        s.close();
        s = mode(connect(SOON + "maximumRedeliveries=2"), Session.SESSION_TRANSACTED);
        all("second", s.createConsumer(queue()), 1);
        s.commit();
        s.close();
        Message m = session().createConsumer(dead()).receive(PATIENCE);
        if (m != null) {
            say("dead", ((TextMessage) m).getText());
        }
    }

    /** Properties of a message that came cannot be changed: they are copied, or cleared. */
    private static void again() throws Exception {
        Session s = mode(connect(), Session.SESSION_TRANSACTED);
        MessageProducer p = s.createProducer(queue());
        MessageConsumer k = s.createConsumer(queue());
        send(s, queue(), "1");
        s.commit();
        for (int tries = 1; tries <= 3; tries++) {
            Message m = take("got", k, 1).get(0);
            say("tries", m.getObjectProperty("tries") + " " + Collections.list(m.getPropertyNames()).stream().map(String::valueOf).sorted().toList());
            tries("change it", () -> m.setIntProperty("tries", 1));
            m.clearProperties();
            m.setIntProperty("tries", tries);
            m.setLongProperty(ScheduledMessage.AMQ_SCHEDULED_DELAY, 200);
            p.send(m);
            s.commit();
        }
    }

    private static void die(String... texts) throws Exception {
        ActiveMQConnection c = connect(SOON + "maximumRedeliveries=0");
        Session s = mode(c, Session.SESSION_TRANSACTED);
        MessageConsumer k = s.createConsumer(queue());
        for (int i = 0; i < texts.length; i++) {
            take("got", k, 1);
            s.rollback();
        }
        c.close();
    }

    private static void back() throws Exception {
        send(queue(), "bad");
        Session s = mode(connect(), Session.SESSION_TRANSACTED);
        MessageConsumer k = s.createConsumer(dead());
        MessageProducer p = s.createProducer(queue());
        for (int i = 0; i < 2; i++) {
            die("bad");
            ActiveMQMessage m = (ActiveMQMessage) take("dead", k, 1).get(0);
            say("from", m.getJMSDestination() + " " + m.getOriginalDestination() + " " + (m.getStringProperty("dlqDeliveryFailureCause") != null));
            p.send(m);
            s.commit();
        }
        ActiveMQMessage m = (ActiveMQMessage) all("back", session().createConsumer(queue()), 1).get(0);
        say("from", m.getJMSDestination() + " " + m.getOriginalDestination() + " " + Collections.list(m.getPropertyNames()).stream().map(String::valueOf).sorted().toList());
    }

    private static void selected() throws Exception {
        Session s = session();
        MessageProducer p = s.createProducer(queue());
        for (int i = 1; i <= 3; i++) {
            Message m = s.createTextMessage("" + i);
            m.setStringProperty("customer", i == 2 ? "a" : "b");
            p.send(m);
        }
        die("1", "2", "3");
        MessageConsumer k = s.createConsumer(dead(), "customer = 'b' AND dlqDeliveryFailureCause LIKE '%exceeds redelivery policy limit%'");
        all("dead", k, 2);
        k.close();
        left(dead(), 1);
    }

    /** All messages of a transaction are given up together. */
    private static void several() throws Exception {
        send(queue(), "1", "2", "3", "4");
        Session s = mode(connect(SOON + "maximumRedeliveries=1"), Session.SESSION_TRANSACTED);
        MessageConsumer k = s.createConsumer(queue());
        take("got", k, 2);
        s.rollback();
        take("got", k, 3);
        s.rollback();
        all("got", k, 4);
        s.commit();
        left(dead(), 2);
    }

    private static void group() throws Exception {
        Session s = session();
        MessageProducer p = s.createProducer(queue());
        for (String text : new String[] {"1", "bad", "3"}) {
            Message m = s.createTextMessage(text);
            m.setStringProperty("JMSXGroupID", "g");
            p.send(m);
        }
        Session t = mode(connect(SOON + "maximumRedeliveries=1"), Session.SESSION_TRANSACTED);
        MessageConsumer k = t.createConsumer(queue());
        for (Message m = k.receive(PATIENCE); m != null; m = more(k)) {
            say("got", show(m) + " " + m.getIntProperty("JMSXGroupSeq"));
            if (show(m).startsWith("bad")) {
                t.rollback();
            } else {
                t.commit();
            }
        }
        say("dead", all("dead", s.createConsumer(dead()), 1).get(0).getStringProperty("JMSXGroupID"));
    }
}
