import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import javax.jms.BytesMessage;
import javax.jms.DeliveryMode;
import javax.jms.Destination;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.Queue;
import javax.jms.Session;
import javax.jms.TextMessage;
import javax.jms.Topic;
import javax.jms.TransactionRolledBackException;
import javax.jms.XAConnection;
import javax.jms.XASession;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.ActiveMQMessageConsumer;
import org.apache.activemq.ActiveMQSession;
import org.apache.activemq.ActiveMQXAConnectionFactory;
import org.apache.activemq.command.ActiveMQDestination;
import org.apache.activemq.command.SessionId;
import org.apache.activemq.command.SessionInfo;
import org.apache.activemq.command.XATransactionId;

/** The JMS connections of the combination test. Each instance is one connection with one session. */
public final class Clients {
    private static final Map<String, Clients> OPEN = new ConcurrentHashMap<>();
    private static final Map<String, Integer> MODES = Map.of(
            "none", Session.AUTO_ACKNOWLEDGE,
            "auto", Session.AUTO_ACKNOWLEDGE,
            "client", Session.CLIENT_ACKNOWLEDGE,
            "dups-ok", Session.DUPS_OK_ACKNOWLEDGE,
            "individual", ActiveMQSession.INDIVIDUAL_ACKNOWLEDGE,
            "local", Session.SESSION_TRANSACTED,
            "transacted", Session.SESSION_TRANSACTED);

    private final Map<String, MessageProducer> producers = new HashMap<>();
    private final List<Message> held = new ArrayList<>();
    private ActiveMQConnection connection;
    private Session session;
    private MessageConsumer consumer;
    private XAResource resource;
    private String branch;
    private boolean prepared;
    private boolean pulled;
    private volatile Thread receiving;

    private Clients() {
    }

    /** Serves requests until the input ends. */
    public static void main(String[] args) throws IOException {
        Requests.serve(Clients::handle);
    }

    private static String handle(String command, String name, List<String> args) throws Exception {
        Clients client = command.equals("connect") ? OPEN.computeIfAbsent(name, n -> new Clients()) : OPEN.get(name);
        switch (command) {
            case "connect" -> client.connect(args.get(0), args.get(1), args.get(2));
            case "subscribe" -> client.subscribe(args.get(0), args.get(1), args.get(2), Boolean.parseBoolean(args.get(3)));
            case "browse" -> client.browse(args.get(0));
            case "commit" -> client.commit();
            case "rollback" -> client.rollback();
            case "recover" -> client.recover(args.get(0));
            case "close" -> OPEN.remove(name).close();
            case "send" -> {
                return client.send(args);
            }
            case "receive" -> {
                return client.receive(Long.parseLong(args.get(0)));
            }
            case "prepare" -> {
                return client.prepare();
            }
            default -> throw new IllegalArgumentException("unknown command " + command);
        }
        return "";
    }

    private void connect(String url, String mode, String clientId) throws JMSException {
        boolean xa = mode.equals("xa");
        ActiveMQConnectionFactory factory = xa ? new ActiveMQXAConnectionFactory(url) : new ActiveMQConnectionFactory(url);
        connection = (ActiveMQConnection) factory.createConnection();
        if (!clientId.isEmpty()) {
            connection.setClientID(clientId);
        }
        connection.setClientInternalExceptionListener(this::endReceive);
        connection.start();
        if (xa) {
            XASession xaSession = ((XAConnection) connection).createXASession();
            resource = xaSession.getXAResource();
            session = xaSession;
        } else {
            session = connection.createSession(MODES.get(mode) == Session.SESSION_TRANSACTED, MODES.get(mode));
        }
    }

    private static Destination destination(String name) {
        return ActiveMQDestination.createDestination(name, ActiveMQDestination.QUEUE_TYPE);
    }

    private void subscribe(String from, String durableName, String selector, boolean noLocal) throws JMSException {
        String filter = selector.isEmpty() ? null : selector;
        consumer = durableName.isEmpty()
                ? session.createConsumer(destination(from), filter, noLocal)
                : session.createDurableSubscriber((Topic) destination(from), durableName, filter, noLocal);
    }

    /** Opens a browser that is never read. */
    private void browse(String queue) throws JMSException {
        connection.createSession(false, Session.AUTO_ACKNOWLEDGE).createBrowser((Queue) destination(queue)).getEnumeration();
    }

    /** Takes the destination, body, priority and time to live, followed by names and values of properties. */
    private String send(List<String> args) throws JMSException, XAException {
        begin();
        if (!producers.containsKey(args.get(0))) {
            producers.put(args.get(0), session.createProducer(destination(args.get(0))));
        }
        Message message = session.createTextMessage(args.get(1));
        for (int i = 4; i < args.size(); i += 2) {
            message.setStringProperty(args.get(i), args.get(i + 1));
        }
        producers.get(args.get(0)).send(message, DeliveryMode.PERSISTENT, Integer.parseInt(args.get(2)), Long.parseLong(args.get(3)));
        return message.getJMSMessageID();
    }

    private String receive(long wait) throws JMSException, XAException {
        awaitConnectionForFirstPull();
        begin();
        Message message;
        receiving = Thread.currentThread();
        try {
            message = consumer.receive(wait);
        } finally {
            receiving = null;
        }
        if (message == null) {
            return "";
        }
        held.add(message);
        if (message instanceof BytesMessage bytes) {
            byte[] body = new byte[(int) bytes.getBodyLength()];
            bytes.readBytes(body);
            return new String(body, StandardCharsets.UTF_8);
        }
        return ((TextMessage) message).getText();
    }

    /**
     * Works around a fault of the client, which also occurs with ActiveMQ. With a prefetch of 0, a consumer's first
     * receive never returns if it starts while the client notices a disconnect. A request waits for the reconnect.
     */
    private void awaitConnectionForFirstPull() throws JMSException {
        if (!pulled && ((ActiveMQMessageConsumer) consumer).getPrefetchNumber() == 0) {
            connection.syncSendPacket(new SessionInfo(new SessionId(connection.getConnectionInfo().getConnectionId(), -1)));
        }
        pulled = true;
    }

    /**
     * Works around a fault of the client. With a prefetch of 0 and messagePrioritySupported, a message that has expired
     * on arrival causes a NullPointerException, and receive never returns. The interrupt makes receive fail instead.
     */
    private void endReceive(Throwable fault) {
        Thread thread = receiving;
        if (fault instanceof NullPointerException && thread != null) {
            thread.interrupt();
        }
    }

    private static Xid xid(String name) {
        XATransactionId xid = new XATransactionId();
        xid.setFormatId(1);
        xid.setGlobalTransactionId(name.getBytes(StandardCharsets.UTF_8));
        xid.setBranchQualifier(new byte[] {1});
        return xid;
    }

    private void begin() throws XAException {
        if (resource != null && branch == null) {
            branch = UUID.randomUUID().toString();
            resource.start(xid(branch), XAResource.TMNOFLAGS);
        }
    }

    /** Returns the name of the prepared branch, or nothing if the branch was read-only. */
    private String prepare() throws XAException {
        resource.end(xid(branch), XAResource.TMSUCCESS);
        prepared = true;
        if (resource.prepare(xid(branch)) == XAResource.XA_RDONLY) {
            endBranch();
            return "";
        }
        return branch;
    }

    private Xid endBranch() {
        Xid xid = xid(branch);
        branch = null;
        prepared = false;
        return xid;
    }

    private void commit() throws JMSException, XAException, Requests.RolledBack {
        List<Message> messages = new ArrayList<>(held);
        held.clear();
        if (resource != null) {
            if (branch != null) {
                resource.commit(endBranch(), false);
            }
        } else if (session.getTransacted()) {
            commitLocal();
        } else {
            for (Message message : messages) {
                message.acknowledge();
            }
        }
    }

    private void commitLocal() throws JMSException, Requests.RolledBack {
        try {
            session.commit();
        } catch (TransactionRolledBackException e) {
            // The client uses the same exception for a commit whose reply was lost.
            if (String.valueOf(e.getMessage()).contains("in doubt")) {
                throw e;
            }
            throw new Requests.RolledBack(e);
        }
    }

    private void rollback() throws JMSException, XAException {
        held.clear();
        if (resource != null) {
            if (branch != null) {
                if (!prepared) {
                    resource.end(xid(branch), XAResource.TMSUCCESS);
                }
                resource.rollback(endBranch());
            }
        } else if (session.getTransacted()) {
            session.rollback();
        } else {
            session.recover();
        }
    }

    /** Commits the named branch if it is still prepared. Without a name, rolls back all prepared branches. */
    private void recover(String name) throws XAException {
        for (Xid xid : resource.recover(XAResource.TMSTARTRSCAN)) {
            if (name.isEmpty()) {
                resource.rollback(xid);
            } else if (name.equals(new String(xid.getGlobalTransactionId(), StandardCharsets.UTF_8))) {
                resource.commit(xid, false);
            }
        }
    }

    private void close() throws Exception {
        if (connection == null) {
            return;
        }
        try {
            connection.close();
        } finally {
            connection.getTransport().stop();
        }
    }
}
