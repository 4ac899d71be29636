package compare;

import static compare.Stage.*;

import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.QueueBrowser;
import javax.jms.Session;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.command.ActiveMQDestination;
import org.apache.activemq.command.ActiveMQQueue;

/** What is refused, by which exception and with which words. */
class Refused {
    static void play() {
        part("names of queues", Refused::names);
        part("sending to wildcards", Refused::toWildcards);
        part("client ids", Refused::clientIDs);
        part("one client id twice", Refused::twice);
        part("a client id too late", Refused::late);
        part("closed objects", Refused::closed);
        part("deleting destinations", Refused::deleting);
        part("an exception listener hears", Refused::listener);
        part("what a connection says of the broker", Refused::broker);
        part("unknown options", Refused::options);
    }

    private static void names() throws Exception {
        Session s = session();
        String own = queue().getPhysicalName();
        for (String name : new String[] {"", " ", null, own + " with spaces", " " + own + ".lead", own + ".trail ", own + "/slash", own + ".gr\u00fc\u00dfe", own + "..dots", own + ".", "." + own, own + ":colon", own + "\\back", own + "#hash", own + "%41", own + ".A",
            own + "x".repeat(1000)}) {
            tries(name == null ? "null" : "[" + (name.length() > 999 ? "long" : name) + "]", () -> {
                ActiveMQQueue q = (ActiveMQQueue) s.createQueue(name);
                send(s, q, "1");
                MessageConsumer k = s.createConsumer(q);
                Message m = k.receive(PATIENCE);
                say("    from", m == null ? m : m.getJMSDestination().equals(q));
                k.close();
            });
        }
        tries("no destination", () -> s.createConsumer(null));
    }

    private static void toWildcards() throws Exception {
        Session s = session();
        send(queue(".a"), "1");
        tries("*", () -> send(s, queue(".*"), "2"));
        tries(">", () -> send(s, queue(".>"), "3"));
        tries("a topic", () -> send(s, topic(".*"), "4"));
        unordered("a", s.createConsumer(queue(".a")), 1);
    }

    private static void clientIDs() throws Exception {
        for (String id : new String[] {"", " ", null, "a b", "gr\u00fc\u00dfe", "a:b,c", "x".repeat(1000)}) {
            asks(id == null ? "null" : "[" + (id.length() > 99 ? "long" : id) + "]", () -> {
                ActiveMQConnection c = idle("");
                c.setClientID(id);
                c.start();
                String has = c.getClientID();
                c.close();
                return has.equals(id) ? "the same" : has.replaceAll("x{99,}", "long");
            });
        }
    }

    private static void twice() throws Exception {
        ActiveMQConnection c = client("one of us");
        tries("a second connection", () -> client("one of us"));
        tries("the first one still works", () -> send(auto(c), queue(), "1"));
        c.close();
        tries("after the first one", () -> client("one of us"));
    }

    private static void late() throws Exception {
        ActiveMQConnection c = connect();
        tries("after the start", () -> c.setClientID("late"));
        ActiveMQConnection d = client("early");
        tries("twice", () -> d.setClientID("late"));
    }

    private static void closed() throws Exception {
        ActiveMQConnection c = connect();
        Session s = auto(c);
        MessageConsumer k = s.createConsumer(queue());
        MessageProducer p = s.createProducer(queue());
        QueueBrowser b = s.createBrowser(queue());
        Message m = s.createTextMessage("1");
        k.close();
        tries("a consumer", () -> k.receive(10));
        tries("its selector", k::getMessageSelector);
        tries("twice", k::close);
        p.close();
        tries("a producer", () -> p.send(m));
        b.close();
        s.close();
        tries("a session", s::createMessage);
        tries("its consumers", () -> s.createConsumer(queue()));
        tries("its end", s::close);
        c.close();
        tries("a connection", () -> auto(c));
        tries("its start", c::start);
        tries("its id", c::getClientID);
        tries("its end", c::close);
    }

    private static void deleting() throws Exception {
        ActiveMQConnection c = connect();
        Session s = auto(c);
        MessageConsumer k = s.createConsumer(queue());
        MessageConsumer l = s.createConsumer(topic());
        tries("a queue with a consumer", () -> c.destroyDestination((ActiveMQDestination) queue()));
        tries("a topic with a consumer", () -> c.destroyDestination((ActiveMQDestination) topic()));
        k.close();
        l.close();
        MessageProducer p = s.createProducer(queue());
        tries("a queue with a producer", () -> c.destroyDestination((ActiveMQDestination) queue()));
        tries("the producer", () -> p.send(s.createTextMessage("1")));
        tries("with wildcards", () -> c.destroyDestination(queue(".*")));
        all("its messages", s.createConsumer(queue()), 1);
    }

    private static void listener() throws Exception {
        ActiveMQConnection c = connect("jms.useAsyncSend=true");
        java.util.concurrent.BlockingQueue<String> heard = new java.util.concurrent.LinkedBlockingQueue<>();
        c.setExceptionListener(e -> heard.add(thrown(e)));
        Session s = auto(c);
        MessageProducer p = s.createProducer(null);
        tries("an asynchronous send", () -> p.send(queue(".*"), s.createTextMessage("1")));
        say("heard", heard.poll(PATIENCE, java.util.concurrent.TimeUnit.MILLISECONDS));
        tries("and then", () -> send(s, queue(), "1"));
    }

    private static void broker() throws Exception {
        ActiveMQConnection c = connect();
        auto(c);
        org.apache.activemq.command.BrokerInfo i = c.getBrokerInfo();
        say("name", c.getBrokerName() + " " + i.getBrokerName());
        say("id", i.getBrokerId() != null);
        say("url", i.getBrokerURL());
        say("flags", i.isMasterBroker() + " " + i.isSlaveBroker() + " " + i.isFaultTolerantConfiguration() + " " + i.isNetworkConnection() + " " + i.isDuplexConnection());
        say("peers", java.util.Arrays.toString(i.getPeerBrokerInfos()) + " " + i.getBrokerUploadUrl() + " " + i.getNetworkProperties());
    }

    private static void options() throws Exception {
        for (String o : new String[] {"jms.nonsense=1", "nonsense=1", "wireFormat.nonsense=1", "jms.prefetchPolicy.all=x"}) {
            tries(o, () -> {
                try {
                    connect(o);
                } catch (JMSException e) {
                    throw e;
                }
            });
        }
    }
}
