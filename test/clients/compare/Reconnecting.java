package compare;

import static compare.Stage.*;

import java.io.IOException;
import java.net.Socket;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Session;
import javax.jms.TemporaryQueue;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.advisory.AdvisorySupport;
import org.apache.activemq.command.ActiveMQMessage;
import org.apache.activemq.command.RemoveInfo;
import org.apache.activemq.transport.DefaultTransportListener;

/** Connections that get lost. The broker stays as it is. */
class Reconnecting {
    static void play() {
        part("a connection that is lost", Reconnecting::lost);
        part("a connection that comes back", Reconnecting::back);
        part("an exclusive consumer is lost", () -> exclusive(false));
        part("an exclusive consumer comes back", () -> exclusive(true));
        part("a transaction over a lost connection", Reconnecting::transacted);
        part("sending over a lost connection", Reconnecting::sending);
        part("client acknowledgement over a lost connection", () -> acknowledged(Session.CLIENT_ACKNOWLEDGE));
        part("a reply over a lost connection", Reconnecting::reply);
        part("a subscription over a lost connection", Reconnecting::durable);
        part("a pull over a lost connection", Reconnecting::pull);
        part("a topic over a lost connection", Reconnecting::topics);
        part("a group over a lost connection", Reconnecting::group);
    }

    /** A connection that finds its broker again. */
    private static ActiveMQConnection lasting(String id, String options) throws Exception {
        ActiveMQConnection c = (ActiveMQConnection) new ActiveMQConnectionFactory("somebody", "", "failover:(" + url + ")?initialReconnectDelay=10" + options).createConnection();
        if (id != null) {
            c.setClientID(id);
        }
        c.start();
        return c;
    }

    private static BlockingQueue<String> listen(ActiveMQConnection c) throws Exception {
        BlockingQueue<String> heard = new LinkedBlockingQueue<>();
        c.setExceptionListener(e -> heard.add("exception " + thrown(e)));
        c.addTransportListener(new DefaultTransportListener() {
            @Override
            public void transportInterupted() {
                heard.add("interrupted");
            }

            @Override
            public void transportResumed() {
                heard.add("resumed");
            }

            @Override
            public void onException(IOException e) {
                heard.add("transport " + thrown(e));
            }
        });
        return heard;
    }

    private static void lose(ActiveMQConnection c) throws Exception {
        sync(auto(c));
        abandon(c);
        c.getTransport().narrow(Socket.class).close();
    }

    /** Breaks a connection, and waits until it is restored. It reconnects only after the broker has removed it. */
    private static void renew(ActiveMQConnection c) throws Exception {
        MessageConsumer advisories = session().createConsumer(AdvisorySupport.getConnectionAdvisoryTopic());
        CompletableFuture<Void> removed = new CompletableFuture<>();
        c.addTransportListener(new DefaultTransportListener() {
            @Override
            public void transportInterupted() {
                removed.join();
            }
        });
        BlockingQueue<String> heard = listen(c);
        lose(c);
        Object id = c.getConnectionInfo().getConnectionId();
        while (!(((ActiveMQMessage) advisories.receive()).getDataStructure() instanceof RemoveInfo r && r.getObjectId().equals(id))) {
            // another connection
        }
        removed.complete(null);
        while (!"resumed".equals(heard.take())) {
            // interrupted
        }
        sync(auto(c));
    }

    private static void lost() throws Exception {
        ActiveMQConnection c = connect();
        BlockingQueue<String> heard = listen(c);
        Session s = auto(c);
        MessageProducer p = s.createProducer(queue());
        MessageConsumer k = s.createConsumer(queue());
        lose(c);
        List<String> all = new ArrayList<>(List.of(heard.poll(PATIENCE, TimeUnit.MILLISECONDS), heard.poll(PATIENCE, TimeUnit.MILLISECONDS)));
        all.sort(null);
        say("heard", all);
        say("state", c.isTransportFailed() + " " + c.isClosed() + " " + c.isStarted());
        tries("send", () -> p.send(s.createTextMessage("1")));
        tries("receive", () -> k.receive(10));
        tries("a session", () -> auto(c));
        tries("close", c::close);
    }

    private static void back() throws Exception {
        ActiveMQConnection c = lasting(null, "");
        BlockingQueue<String> heard = listen(c);
        Session s = auto(c);
        MessageConsumer k = s.createConsumer(queue());
        MessageProducer p = s.createProducer(queue());
        renew(c);
        say("heard", heard.poll(PATIENCE, TimeUnit.MILLISECONDS) + " " + heard.poll(PATIENCE, TimeUnit.MILLISECONDS));
        p.send(s.createTextMessage("1"));
        all("got", k, 1);
        say("heard", heard.poll());
        c.close();
    }

    private static void exclusive(boolean comesBack) throws Exception {
        ActiveMQConnection first = comesBack ? lasting(null, "") : connect();
        MessageConsumer a = mode(first, Session.CLIENT_ACKNOWLEDGE).createConsumer(queue("?consumer.exclusive=true"));
        MessageConsumer b = session().createConsumer(queue("?consumer.exclusive=true"));
        send(queue(), "1", "2", "3");
        take("first", a, 1);
        prefetched(a, 2);
        all("second", b, 0);
        if (comesBack) {
            renew(first);
        } else {
            lose(first);
        }
        all("second after the first", b, 3);
        if (comesBack) {
            send(queue(), "4");
            all("second", b, 1);
            all("first", a, 0);
            first.close();
        }
    }

    private static void transacted() throws Exception {
        send(queue(), "1", "2", "3");
        ActiveMQConnection c = lasting(null, "&jms.redeliveryPolicy.initialRedeliveryDelay=0");
        Session s = mode(c, Session.SESSION_TRANSACTED);
        MessageConsumer k = s.createConsumer(queue());
        prefetched(k, 3);
        take("got", k, 2);
        send(s, queue(".b"), "b1");
        renew(c);
        try {
            s.commit();
            say("commit", "done");
        } catch (javax.jms.TransactionRolledBackException e) {
            say("commit", "rolled back"); // the client's reason depends on a race between its threads
        }
        all("then", k, 3);
        send(s, queue(".b"), "b2");
        tries("commit", s::commit);
        c.close();
        left(queue(), 0);
        left(queue(".b"), 1);
    }

    private static void sending() throws Exception {
        ActiveMQConnection c = lasting(null, "");
        Session s = mode(c, Session.SESSION_TRANSACTED);
        MessageProducer p = s.createProducer(queue());
        p.send(s.createTextMessage("1"));
        renew(c);
        p.send(s.createTextMessage("2"));
        tries("commit", s::commit);
        p.send(s.createTextMessage("3"));
        renew(c);
        tries("rollback", s::rollback);
        c.close();
        left(queue(), 2);
    }

    private static void acknowledged(int mode) throws Exception {
        send(queue(), "1", "2", "3");
        ActiveMQConnection c = lasting(null, "");
        Session s = mode(c, mode);
        MessageConsumer k = s.createConsumer(queue());
        prefetched(k, 3);
        Message m = take("got", k, 2).get(1);
        renew(c);
        prefetched(k, 1);
        roundTrip();
        tries("acknowledge", m::acknowledge);
        List<Message> all = all("then", k, 3);
        tries("acknowledge", all.get(all.size() - 1)::acknowledge);
        c.close();
        left(queue(), 0);
    }

    private static void reply() throws Exception {
        ActiveMQConnection c = lasting(null, "");
        Session s = auto(c);
        TemporaryQueue replies = s.createTemporaryQueue();
        MessageConsumer k = s.createConsumer(replies);
        Session service = auto(connect("jms.watchTopicAdvisories=false"));
        send(service, replies, "before");
        take("reply", k, 1);
        renew(c);
        tries("answer", () -> send(service, replies, "after"));
        all("reply", k, 1);
        c.close();
    }

    private static void durable() throws Exception {
        ActiveMQConnection c = lasting("reconnecting", "");
        Session s = auto(c);
        MessageConsumer k = s.createDurableSubscriber(topic(), "x");
        send(topic(), "1");
        take("got", k, 1);
        renew(c);
        send(topic(), "2");
        all("got", k, 1);
        k.close();
        s.unsubscribe("x");
        c.close();
    }

    private static void pull() throws Exception {
        ActiveMQConnection c = lasting(null, "&jms.prefetchPolicy.all=0");
        MessageConsumer k = auto(c).createConsumer(queue());
        say("none", show(k.receive(10)));
        renew(c);
        prefetched(k, 1); // the client repeats its last pull, and gets an empty answer
        send(queue(), "1", "2");
        say("got", show(k.receive(PATIENCE)));
        take("then", k, 2);
        c.close();
        left(queue(), 0);
    }

    private static void topics() throws Exception {
        ActiveMQConnection c = lasting(null, "");
        MessageConsumer k = auto(c).createConsumer(topic());
        renew(c);
        send(topic(), "1");
        all("got", k, 1);
        c.close();
    }

    private static void group() throws Exception {
        ActiveMQConnection c = lasting(null, "");
        MessageConsumer a = auto(c).createConsumer(queue());
        Session s = session();
        MessageProducer p = s.createProducer(queue());
        for (int i = 1; i <= 2; i++) {
            Message m = s.createTextMessage("" + i);
            m.setStringProperty("JMSXGroupID", "g");
            p.send(m);
            all("got", a, 1);
            renew(c);
        }
        c.close();
    }
}
