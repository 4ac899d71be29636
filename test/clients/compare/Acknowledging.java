package compare;

import static compare.Stage.*;

import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageListener;
import javax.jms.Session;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQSession;

/** Every way to acknowledge, and to leave it. */
class Acknowledging {
    private static final int[] MODES = {Session.AUTO_ACKNOWLEDGE, Session.DUPS_OK_ACKNOWLEDGE, Session.CLIENT_ACKNOWLEDGE, ActiveMQSession.INDIVIDUAL_ACKNOWLEDGE, Session.SESSION_TRANSACTED};
    private static final String[] NAMES = {"auto", "dups ok", "client", "individual", "transacted"};

    static void play() {
        for (int i = 0; i < MODES.length; i++) {
            int mode = MODES[i];
            part("closing a consumer, " + NAMES[i], () -> closing(mode, 0));
            part("closing a session, " + NAMES[i], () -> closing(mode, 1));
            part("closing a connection, " + NAMES[i], () -> closing(mode, 2));
            part("a connection that breaks, " + NAMES[i], () -> breaking(mode));
            part("recover, " + NAMES[i], () -> recover(mode));
            part("a listener that throws, " + NAMES[i], () -> throwing(mode));
            part("commit and rollback, " + NAMES[i], () -> ending(mode));
        }
        part("acknowledge covers a session", Acknowledging::wholeSession);
        part("acknowledge the middle", Acknowledging::middle);
        part("acknowledge twice and late", Acknowledging::late);
        part("acknowledge each out of order", Acknowledging::outOfOrder);
        part("optimized acknowledgement", Acknowledging::optimized);
        part("a transaction over two queues", Acknowledging::twoQueues);
        part("a transaction and a topic", Acknowledging::topics);
    }

    /** Two of four messages are seen, then something ends. */
    private static void closing(int mode, int what) throws Exception {
        send(queue(), "1", "2", "3", "4");
        ActiveMQConnection c = connect();
        Session s = mode(c, mode);
        MessageConsumer k = s.createConsumer(queue());
        prefetched(k, 4);
        take("seen", k, 2);
        switch (what) {
            case 0 -> k.close();
            case 1 -> s.close();
            default -> c.close();
        }
        if (what == 0) {
            all("the same session", s.createConsumer(queue()), unacknowledged(mode));
            c.close();
        }
        left(queue(), unacknowledged(mode));
    }

    /** Returns how many of four messages remain after two were seen. */
    private static int unacknowledged(int mode) {
        return mode == Session.AUTO_ACKNOWLEDGE || mode == Session.DUPS_OK_ACKNOWLEDGE ? 2 : 4;
    }

    private static void breaking(int mode) throws Exception {
        send(queue(), "1", "2", "3", "4");
        ActiveMQConnection c = connect();
        Session s = mode(c, mode);
        MessageConsumer k = s.createConsumer(queue());
        prefetched(k, 4);
        take("seen", k, 2);
        sync(s);
        abandon(c);
        c.getTransport().narrow(org.apache.activemq.transport.tcp.TcpTransport.class).stop();
        left(queue(), unacknowledged(mode));
    }

    private static void recover(int mode) throws Exception {
        send(queue(), "1", "2", "3");
        Session s = mode(connect("jms.redeliveryPolicy.initialRedeliveryDelay=0"), mode);
        MessageConsumer k = s.createConsumer(queue());
        take("seen", k, 2);
        tries("recover", s::recover);
        List<Message> all = all("then", k, mode == Session.CLIENT_ACKNOWLEDGE || mode == ActiveMQSession.INDIVIDUAL_ACKNOWLEDGE ? 3 : 1);
        if (mode != Session.SESSION_TRANSACTED) {
            all.get(all.size() - 1).acknowledge();
        } else {
            s.commit();
        }
        s.close();
        left(queue(), mode == ActiveMQSession.INDIVIDUAL_ACKNOWLEDGE ? 2 : 0);
    }

    private static void throwing(int mode) throws Exception {
        send(queue(), "1", "2");
        Session s = mode(connect("jms.redeliveryPolicy.initialRedeliveryDelay=10&jms.redeliveryPolicy.maximumRedeliveries=2"), mode);
        BlockingQueue<String> heard = new LinkedBlockingQueue<>();
        MessageListener l = m -> {
            String text = "?";
            try {
                text = show(m);
            } catch (Exception e) {
                text = thrown(e);
            }
            heard.add(text);
            if (text.startsWith("1")) {
                throw new IllegalStateException("not yet");
            }
        };
        s.createConsumer(queue()).setMessageListener(l);
        boolean last = false;
        for (String text = heard.poll(PATIENCE, TimeUnit.MILLISECONDS); text != null; text = heard.poll(last ? 2 * MOMENT : PATIENCE, TimeUnit.MILLISECONDS)) {
            say("heard", text);
            last = last || text.startsWith("2");
        }
        s.close();
        left(queue(), mode == Session.AUTO_ACKNOWLEDGE || mode == Session.DUPS_OK_ACKNOWLEDGE ? 0 : 2);
    }

    private static void ending(int mode) throws Exception {
        Session s = mode(connect(), mode);
        say("mode", s.getAcknowledgeMode() + " " + s.getTransacted());
        tries("commit", s::commit);
        tries("rollback", s::rollback);
    }

    private static void wholeSession() throws Exception {
        send(queue(".a"), "a1", "a2");
        send(queue(".b"), "b1", "b2");
        ActiveMQConnection c = connect();
        Session s = mode(c, Session.CLIENT_ACKNOWLEDGE);
        MessageConsumer a = s.createConsumer(queue(".a"));
        prefetched(a, 2);
        MessageConsumer b = s.createConsumer(queue(".b"));
        Message first = take("a", a, 1).get(0);
        take("b", b, 2);
        first.acknowledge();
        c.close();
        left(queue(".a"), 1);
        left(queue(".b"), 0);
    }

    private static void middle() throws Exception {
        send(queue(), "1", "2", "3", "4");
        ActiveMQConnection c = connect();
        MessageConsumer k = mode(c, Session.CLIENT_ACKNOWLEDGE).createConsumer(queue());
        Message second = take("first", k, 2).get(1);
        take("second", k, 1);
        second.acknowledge();
        c.close();
        left(queue(), 1);
    }

    private static void late() throws Exception {
        send(queue(), "1", "2", "3");
        ActiveMQConnection c = connect();
        Session s = mode(c, Session.CLIENT_ACKNOWLEDGE);
        MessageConsumer k = s.createConsumer(queue());
        Message m = take("first", k, 1).get(0);
        tries("once", m::acknowledge);
        tries("twice", m::acknowledge);
        m = take("second", k, 1).get(0);
        k.close();
        tries("after its consumer", m::acknowledge);
        k = s.createConsumer(queue());
        m = take("third", k, 1).get(0);
        s.close();
        tries("after its session", m::acknowledge);
        c.close();
        tries("after its connection", m::acknowledge);
        left(queue(), 2);
    }

    private static void outOfOrder() throws Exception {
        send(queue(), "1", "2", "3", "4", "5");
        ActiveMQConnection c = connect();
        MessageConsumer k = mode(c, ActiveMQSession.INDIVIDUAL_ACKNOWLEDGE).createConsumer(queue());
        List<Message> all = take("seen", k, 4);
        all.get(3).acknowledge();
        all.get(1).acknowledge();
        tries("again", all.get(1)::acknowledge);
        c.close();
        left(queue(), 3);
    }

    private static void optimized() throws Exception {
        send(queue(), "1", "2", "3", "4", "5");
        ActiveMQConnection c = connect("jms.optimizeAcknowledge=true&jms.prefetchPolicy.all=100");
        take("seen", auto(c).createConsumer(queue()), 3);
        c.close();
        left(queue(), 2);
    }

    private static void twoQueues() throws Exception {
        send(queue(".a"), "1");
        Session s = mode(connect(), Session.SESSION_TRANSACTED);
        MessageConsumer a = s.createConsumer(queue(".a"));
        MessageConsumer b = s.createConsumer(queue(".b"));
        take("a", a, 1);
        send(s, queue(".b"), "2");
        all("b before the commit", b, 0);
        s.rollback();
        take("a after a rollback", a, 1);
        send(s, queue(".b"), "3");
        s.commit();
        all("b after the commit", b, 1);
        s.close();
        left(queue(".b"), 1);
    }

    private static void topics() throws Exception {
        Session s = mode(connect("jms.redeliveryPolicy.initialRedeliveryDelay=0"), Session.SESSION_TRANSACTED);
        MessageConsumer k = s.createConsumer(topic());
        send(topic(), "1", "2");
        take("seen", k, 2);
        s.rollback();
        all("after a rollback", k, 2);
        s.commit();
        send(s, topic(), "3");
        s.rollback();
        all("what was rolled back", k, 0);
    }
}
