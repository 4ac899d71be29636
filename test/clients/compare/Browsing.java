package compare;

import static compare.Stage.*;

import java.util.ArrayList;
import java.util.Enumeration;
import java.util.List;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.Queue;
import javax.jms.QueueBrowser;
import javax.jms.Session;
import org.apache.activemq.command.ActiveMQQueue;

/** Looking at queues. */
class Browsing {
    static void play() {
        part("browse", Browsing::plain);
        part("browse what others have", Browsing::held);
        part("browse a long queue", Browsing::longQueue);
        part("browse with a prefetch", Browsing::prefetch);
        part("browse odd destinations", Browsing::odd);
        part("browse in a transaction", Browsing::transacted);
        part("browse and close", Browsing::closed);
    }

    private static List<String> look(QueueBrowser b) throws Exception {
        List<String> seen = new ArrayList<>();
        for (Enumeration<?> e = b.getEnumeration(); e.hasMoreElements();) {
            seen.add(show((Message) e.nextElement()));
        }
        return seen;
    }

    private static void plain() throws Exception {
        Session s = session();
        QueueBrowser b = s.createBrowser(queue());
        say("an empty queue", look(b));
        send(queue(), "1", "2", "3");
        say("the same browser", look(b));
        say("its queue", b.getQueue());
        say("its selector", b.getMessageSelector());
        say("some", look(s.createBrowser(queue(), "JMSPriority = 5")));
        Enumeration<?> e = s.createBrowser(queue()).getEnumeration();
        asks("next without asking", () -> show((Message) e.nextElement()));
        all("all are still there", s.createConsumer(queue()), 3);
        say("afterwards", look(b));
    }

    private static void held() throws Exception {
        send(queue(), "1", "2", "3");
        Session s = mode(connect("jms.redeliveryPolicy.initialRedeliveryDelay=0"), Session.SESSION_TRANSACTED);
        MessageConsumer k = s.createConsumer(queue());
        take("taken", k, 2);
        say("held", look(session().createBrowser(queue())));
        s.commit();
        say("two are gone", look(session().createBrowser(queue())));
        take("taken", k, 1);
        s.rollback();
        s.close();
        sync(s);
        say("given back", look(session().createBrowser(queue())));
    }

    private static void longQueue() throws Exception {
        Session s = mode(connect(), Session.SESSION_TRANSACTED);
        String[] texts = new String[1500];
        for (int i = 0; i < texts.length; i++) {
            texts[i] = "" + i;
        }
        send(s, queue(), texts);
        s.commit();
        say("seen", look(session().createBrowser(queue())).size());
    }

    private static void prefetch() throws Exception {
        send(queue(), "1", "2", "3");
        for (int n : new int[] {0, 1, 2}) {
            say("prefetch " + n, look(session().createBrowser(queue("?consumer.prefetchSize=" + n))));
            say("prefetch of all " + n, look(auto(connect("jms.prefetchPolicy.queueBrowserPrefetch=" + n)).createBrowser(queue())));
        }
    }

    private static void odd() throws Exception {
        send(queue(".a"), "a");
        send(queue(".b"), "b");
        Session s = session();
        asks("wildcards", () -> sorted(look(s.createBrowser(queue(".*")))));
        asks("several", () -> sorted(look(s.createBrowser(new ActiveMQQueue(queue(".a").getPhysicalName() + "," + queue(".b").getPhysicalName())))));
        Queue mine = s.createTemporaryQueue();
        send(s, mine, "mine");
        asks("a temporary queue", () -> look(s.createBrowser(mine)));
        asks("of another connection", () -> look(session().createBrowser(mine)));
        asks("none", () -> look(s.createBrowser(null)));
        asks("a wrong selector", () -> look(s.createBrowser(queue(".a"), "x =")));
    }

    private static void transacted() throws Exception {
        Session s = mode(connect(), Session.SESSION_TRANSACTED);
        send(s, queue(), "1");
        say("before the commit", look(s.createBrowser(queue())));
        s.commit();
        say("after it", look(s.createBrowser(queue())));
        s.rollback();
        all("it is there", s.createConsumer(queue()), 1);
        s.rollback();
    }

    private static void closed() throws Exception {
        send(queue(), "1", "2");
        Session s = session();
        QueueBrowser b = s.createBrowser(queue());
        Enumeration<?> e = b.getEnumeration();
        e.nextElement();
        b.close();
        asks("more", e::hasMoreElements);
        asks("next", e::nextElement);
        asks("again", b::getEnumeration);
        all("all are there", s.createConsumer(queue()), 2);
    }
}
