package compare;

import static compare.Stage.*;

import java.util.ArrayList;
import java.util.List;
import javax.jms.Destination;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.QueueConnection;
import javax.jms.QueueRequestor;
import javax.jms.Session;
import javax.jms.TemporaryQueue;
import javax.jms.TextMessage;
import javax.jms.TopicConnection;
import javax.jms.TopicRequestor;

/** Requests and replies in the ways of frameworks such as Camel and Spring Integration. */
class Requesting {
    static void play() {
        part("replies by selector", Requesting::selected);
        part("replies by message id", Requesting::byMessageID);
        part("replies in one temporary queue", Requesting::temporary);
        part("a selector that changes with each request", Requesting::moving);
        part("a requestor", Requesting::requestor);
        part("a requestor of a topic", Requesting::topicRequestor);
        part("reply in a transaction", Requesting::transacted);
        part("where replies go", Requesting::replyTo);
        part("a request that is too old", Requesting::old);
    }

    private static void ask(Session s, String text, String correlation, Destination replyTo) throws Exception {
        TextMessage m = s.createTextMessage(text);
        m.setJMSCorrelationID(correlation);
        m.setJMSReplyTo(replyTo);
        MessageProducer p = s.createProducer(queue());
        p.send(m);
        p.close();
    }

    /** Answers n requests, the last one first. */
    private static void answer(int n) throws Exception {
        Session s = session();
        List<Message> all = take("asked", s.createConsumer(queue()), n);
        for (int i = n - 1; i >= 0; i--) {
            Message m = all.get(i);
            TextMessage reply = s.createTextMessage("re: " + ((TextMessage) m).getText());
            reply.setJMSCorrelationID(m.getJMSCorrelationID() == null ? m.getJMSMessageID() : m.getJMSCorrelationID());
            advised(s, true, m.getJMSReplyTo());
            s.createProducer(null).send(m.getJMSReplyTo(), reply);
        }
        s.close();
    }

    private static void selected() throws Exception {
        Session s = session();
        for (int i = 1; i <= 3; i++) {
            ask(s, "" + i, "c-" + i, queue(".replies"));
        }
        answer(3);
        for (int i = 1; i <= 3; i++) {
            MessageConsumer k = s.createConsumer(queue(".replies"), "JMSCorrelationID = 'c-" + i + "'");
            all("reply " + i, k, 1);
            k.close();
        }
    }

    private static void byMessageID() throws Exception {
        Session s = session();
        TextMessage m = s.createTextMessage("1");
        m.setJMSReplyTo(queue(".replies"));
        s.createProducer(queue()).send(m);
        send(queue(".replies"), "to somebody else");
        MessageConsumer k = s.createConsumer(queue(".replies"), "JMSCorrelationID='" + m.getJMSMessageID() + "'");
        answer(1);
        say("its correlation", m.getJMSMessageID().equals(all("reply", k, 1).get(0).getJMSCorrelationID()));
    }

    private static void temporary() throws Exception {
        Session s = session();
        TemporaryQueue replies = s.createTemporaryQueue();
        MessageConsumer k = s.createConsumer(replies);
        for (int i = 1; i <= 3; i++) {
            ask(s, "" + i, "c-" + i, replies);
        }
        answer(3);
        for (Message m : all("replies", k, 3)) {
            say("correlation", m.getJMSCorrelationID());
        }
    }

    /** A consumer that finds nothing yet has a selector that nothing fits. */
    private static void moving() throws Exception {
        Session s = session();
        MessageConsumer idle = s.createConsumer(queue(".replies"), "CamelDummyJmsMessageSelector = 'true'");
        ask(s, "1", "a", queue(".replies"));
        ask(s, "2", "b", queue(".replies"));
        ask(s, "3", "c", queue(".replies"));
        answer(3);
        all("idle", idle, 0);
        idle.close();
        MessageConsumer two = s.createConsumer(queue(".replies"), "JMSCorrelationID IN ('a', 'c', 'd')");
        all("two of them", two, 2);
        two.close();
        left(queue(".replies"), 1);
    }

    private static void serve(Session s, Destination d) throws Exception {
        s.createConsumer(d).setMessageListener(m -> {
            try {
                advised(s, true, m.getJMSReplyTo());
                s.createProducer(null).send(m.getJMSReplyTo(), s.createTextMessage("re: " + ((TextMessage) m).getText()));
            } catch (Exception e) {
                say("service", thrown(e));
            }
        });
    }

    private static void requestor() throws Exception {
        serve(session(), queue());
        QueueRequestor r = new QueueRequestor(((QueueConnection) connect()).createQueueSession(false, Session.AUTO_ACKNOWLEDGE), queue());
        Session s = session();
        for (int i = 1; i <= 3; i++) {
            say("reply", show(r.request(s.createTextMessage("" + i))));
        }
        tries("close", r::close);
    }

    private static void topicRequestor() throws Exception {
        serve(session(), topic());
        TopicRequestor r = new TopicRequestor(((TopicConnection) connect()).createTopicSession(false, Session.AUTO_ACKNOWLEDGE), topic());
        say("reply", show(r.request(session().createTextMessage("1"))));
        tries("close", r::close);
    }

    private static void transacted() throws Exception {
        Session s = session();
        TemporaryQueue replies = s.createTemporaryQueue();
        MessageConsumer k = s.createConsumer(replies);
        ask(s, "1", "a", replies);
        Session service = mode(connect("jms.redeliveryPolicy.initialRedeliveryDelay=0"), Session.SESSION_TRANSACTED);
        MessageConsumer requests = service.createConsumer(queue());
        for (int i = 1; i <= 2; i++) {
            Destination to = take("asked", requests, 1).get(0).getJMSReplyTo();
            advised(service, true, to);
            send(service, to, "reply " + i);
            all("before its end", k, 0);
            if (i == 1) {
                service.rollback();
            }
        }
        service.commit();
        all("reply", k, 1);
    }

    private static void replyTo() throws Exception {
        Session s = session();
        MessageConsumer k = s.createConsumer(queue());
        List<Destination> all = new ArrayList<>(List.of(queue(".a?consumer.prefetchSize=1"), topic(".b"), s.createQueue(queue(".a").getPhysicalName() + "," + queue(".b").getPhysicalName())));
        all.add(null);
        for (Destination to : all) {
            ask(s, "1", null, to);
            Message m = k.receive(PATIENCE);
            say("to", m.getJMSReplyTo() + " " + m.getJMSCorrelationID());
        }
    }

    private static void old() throws Exception {
        Session s = session();
        TextMessage m = s.createTextMessage("1");
        m.setJMSReplyTo(s.createTemporaryQueue());
        MessageProducer p = s.createProducer(queue());
        p.setTimeToLive(50);
        p.send(m);
        Thread.sleep(100);
        all("asked", s.createConsumer(queue()), 0);
        Session t = session();
        say("dead", show(t.createConsumer(t.createQueue("DLQ." + queue().getPhysicalName())).receive(PATIENCE)));
    }
}
