package compare;

import static compare.Stage.*;

import javax.jms.Destination;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import javax.jms.TemporaryQueue;
import javax.jms.TemporaryTopic;
import javax.jms.TextMessage;
import org.apache.activemq.ActiveMQConnection;

/** Temporary destinations, also after their end. */
class Temporary {
    static void play() {
        part("a temporary queue", Temporary::plain);
        part("the owner has gone", () -> gone(""));
        part("the owner has gone, and nobody watches", () -> gone("jms.watchTopicAdvisories=false"));
        part("a temporary queue of others", () -> others(""));
        part("a temporary queue of others, and nobody watches", () -> others("jms.watchTopicAdvisories=false"));
        part("delete a temporary queue", Temporary::deleted);
        part("a reply that nobody waits for", Temporary::reply);
        part("a temporary queue in a transaction", Temporary::transacted);
    }

    private static void plain() throws Exception {
        Session s = session();
        TemporaryQueue q = s.createTemporaryQueue();
        TemporaryTopic t = s.createTemporaryTopic();
        say("names", q + " " + t + " " + q.getQueueName());
        MessageConsumer k = s.createConsumer(q);
        MessageConsumer l = s.createConsumer(t);
        Session other = session();
        advised(other, true, q, t);
        send(other, q, "1");
        send(other, t, "2");
        say("from", all("queue", k, 1).get(0).getJMSDestination());
        say("from", all("topic", l, 1).get(0).getJMSDestination());
    }

    private static void gone(String options) throws Exception {
        Session s = auto(connect(options));
        ActiveMQConnection owner = connect();
        Destination q = auto(owner).createTemporaryQueue();
        Destination t = auto(owner).createTemporaryTopic();
        advised(s, true, q, t);
        send(s, q, "before");
        MessageProducer p = s.createProducer(q);
        owner.close();
        advised(s, false, q, t);
        tries("a producer from before", () -> p.send(s.createTextMessage("x")));
        tries("a new producer", () -> send(s, q, "x"));
        tries("to the topic", () -> send(s, t, "x"));
        tries("a consumer", () -> s.createConsumer(q));
        tries("the session still works", () -> send(s, queue(), "1"));
    }

    private static void others(String options) throws Exception {
        Session owner = session();
        TemporaryQueue q = owner.createTemporaryQueue();
        TemporaryTopic t = owner.createTemporaryTopic();
        Session s = auto(connect(options));
        advised(s, true, q, t);
        tries("consume", () -> s.createConsumer(q));
        tries("subscribe", () -> s.createConsumer(t));
        tries("browse", () -> s.createBrowser(q).getEnumeration().hasMoreElements());
        tries("delete", q::delete);
        tries("send", () -> send(s, t, "1"));
    }

    private static void deleted() throws Exception {
        Session s = session();
        TemporaryQueue q = s.createTemporaryQueue();
        MessageConsumer k = s.createConsumer(q);
        tries("with a consumer", q::delete);
        k.close();
        send(s, q, "1");
        tries("with a message", q::delete);
        tries("twice", q::delete);
        advised(s, true, session().createTemporaryQueue()); // follows the advisories about q
        tries("send", () -> send(s, q, "2"));
        tries("consume", () -> all("    got", s.createConsumer(q), 0));
        TemporaryTopic t = s.createTemporaryTopic();
        MessageConsumer l = s.createConsumer(t);
        tries("a topic with a consumer", t::delete);
        l.close();
        tries("a topic", t::delete);
    }

    private static void reply() throws Exception {
        ActiveMQConnection c = connect();
        Session s = auto(c);
        TextMessage m = s.createTextMessage("question");
        m.setJMSReplyTo(s.createTemporaryQueue());
        s.createProducer(queue()).send(m);
        c.close();
        Session service = mode(connect(), Session.SESSION_TRANSACTED);
        MessageConsumer k = service.createConsumer(queue());
        Destination to = take("asked", k, 1).get(0).getJMSReplyTo();
        advised(service, false, to);
        tries("answer", () -> send(service, to, "answer"));
        tries("commit", service::commit);
        service.close();
        left(queue(), 0);
    }

    private static void transacted() throws Exception {
        Session s = mode(connect(), Session.SESSION_TRANSACTED);
        TemporaryQueue q = s.createTemporaryQueue();
        MessageConsumer k = s.createConsumer(q);
        send(s, q, "1");
        s.rollback();
        send(s, q, "2");
        s.commit();
        all("got", k, 1);
        s.rollback();
        all("again", k, 1);
    }
}
