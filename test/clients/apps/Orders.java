import com.arjuna.ats.arjuna.common.arjPropertyManager;
import com.arjuna.ats.jta.TransactionManager;
import com.arjuna.ats.jta.UserTransaction;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.logging.Level;
import java.util.logging.Logger;
import javax.jms.ConnectionFactory;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.TextMessage;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.ActiveMQXAConnectionFactory;
import org.apache.activemq.pool.PooledConnectionFactory;
import org.messaginghub.pooled.jms.JmsPoolConnectionFactory;
import org.messaginghub.pooled.jms.JmsPoolXAConnectionFactory;
import org.springframework.jms.connection.CachingConnectionFactory;
import org.springframework.jms.connection.JmsTransactionManager;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.AbstractMessageListenerContainer;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.jms.listener.SimpleMessageListenerContainer;
import org.springframework.jms.listener.adapter.MessageListenerAdapter;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionException;
import org.springframework.transaction.jta.JtaTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;

/**
 * Takes numbered orders and passes them on, as applications on Spring's JMS support do. Each argument behind the URL is a
 * part that does so by itself, POOL.KIND: its JmsTemplate sends to PART.in, and a listener container hands that on to PART.out.
 *
 * POOL is where connections come from: caching, activemq-pool, pooled-jms, bare (a new one for each message) or narayana,
 * which is pooled-jms with distributed transactions. KIND is one of these:
 *
 * - transacted, simple: a DefaultMessageListenerContainer or a SimpleMessageListenerContainer, which takes an order and
 *   passes it on in one transaction.
 * - auto, simple-auto: the same with automatic acknowledgement.
 * - manager: three orders in each transaction of a transaction manager, which also has those of the listener.
 * - asks: JmsTemplate sends a request and waits for the reply.
 *
 * All that happens is a line "PART WHAT NUMBER": sent (confirmed), doubt (its commit failed), again (comes with the redelivered
 * mark), passed (not yet committed), answered, unanswered, wrong (the reply to another one), stuck, ended. Orders are taken until a line comes in,
 * and passed on until the input ends.
 */
public class Orders {
    static final Map<String, ConnectionFactory> factories = new HashMap<>();
    static volatile boolean taking = true;

    public static void main(String[] args) throws Exception {
        Logger.getLogger("").setLevel(Level.OFF); // the transaction manager's, which tells of each failover at length
        for (int i = 1; i < args.length; i++) {
            String pool = args[i].substring(0, args[i].indexOf('.'));
            if (!factories.containsKey(pool)) {
                factories.put(pool, factory(pool, args[0]));
            }
            new Orders(args[i], factories.get(pool)).play(args[i].substring(pool.length() + 1));
        }
        System.in.read();
        taking = false;
        while (System.in.read() >= 0) {
            // until the end
        }
        System.exit(0);
    }

    static ConnectionFactory factory(String pool, String url) {
        ActiveMQConnectionFactory client = pool.equals("narayana") ? new ActiveMQXAConnectionFactory("user", "", url) : new ActiveMQConnectionFactory("user", "", url);
        client.getRedeliveryPolicy().setInitialRedeliveryDelay(10);
        client.getRedeliveryPolicy().setRedeliveryDelay(10);
        return switch (pool) {
            case "caching" -> {
                // After a failed commit, the cache would keep the listener's old consumer open with its prefetched messages.
                CachingConnectionFactory caching = new CachingConnectionFactory(client);
                caching.setCacheConsumers(false);
                yield caching;
            }
            case "activemq-pool" -> new PooledConnectionFactory(client);
            case "pooled-jms" -> pooled(new JmsPoolConnectionFactory(), client);
            case "narayana" -> {
                // With one phase it never tells the client that a transaction has failed in a failover, and the client keeps the
                // consumer that it was about to close, with all that the broker sends it.
                arjPropertyManager.getCoordinatorEnvironmentBean().setCommitOnePhase(false);
                JmsPoolXAConnectionFactory distributed = new JmsPoolXAConnectionFactory();
                distributed.setTransactionManager(TransactionManager.transactionManager());
                yield pooled(distributed, client);
            }
            default -> client;
        };
    }

    static ConnectionFactory pooled(JmsPoolConnectionFactory pool, ConnectionFactory client) {
        pool.setConnectionFactory(client);
        return pool;
    }

    final String part;
    final ConnectionFactory factory;
    final JmsTemplate jms;
    final Semaphore ahead = new Semaphore(60); // orders that may be taken and not passed on

    Orders(String part, ConnectionFactory factory) {
        this.part = part;
        this.factory = factory;
        jms = new JmsTemplate(factory);
    }

    void play(String kind) {
        switch (kind) {
            case "transacted" -> listen(new DefaultMessageListenerContainer(), true, (javax.jms.MessageListener) this::pass);
            case "auto" -> listen(new DefaultMessageListenerContainer(), false, (javax.jms.MessageListener) this::pass);
            case "simple" -> listen(new SimpleMessageListenerContainer(), true, (javax.jms.MessageListener) this::pass);
            case "simple-auto" -> listen(new SimpleMessageListenerContainer(), false, (javax.jms.MessageListener) this::pass);
            case "manager" -> {
                manage(part.startsWith("narayana") ? new JtaTransactionManager(UserTransaction.userTransaction(), TransactionManager.transactionManager())
                    : new JmsTransactionManager(factory));
                return;
            }
            case "asks" -> {
                listen(new DefaultMessageListenerContainer(), true, new MessageListenerAdapter(new Clerk()));
                ask();
                return;
            }
            default -> throw new IllegalArgumentException(part);
        }
        take(1, n -> jms.convertAndSend(part + ".in", Integer.toString(n)));
    }

    void say(String what, int number) {
        synchronized (System.out) {
            System.out.println(part + " " + what + " " + number);
        }
    }

    void listen(AbstractMessageListenerContainer container, boolean transacted, Object listener) {
        container.setConnectionFactory(factory);
        container.setDestinationName(part + ".in");
        container.setSessionTransacted(transacted);
        container.setMessageListener(listener);
        container.afterPropertiesSet();
        container.start();
    }

    void manage(PlatformTransactionManager manager) {
        DefaultMessageListenerContainer container = new DefaultMessageListenerContainer();
        container.setTransactionManager(manager);
        listen(container, false, (javax.jms.MessageListener) this::pass); // the manager has the transactions
        TransactionTemplate transactions = new TransactionTemplate(manager);
        take(3, n -> transactions.executeWithoutResult(status -> {
            for (int i = n; i < n + 3; i++) {
                jms.convertAndSend(part + ".in", Integer.toString(i));
            }
        }));
    }

    void pass(Message order) {
        try {
            String text = ((TextMessage) order).getText();
            if (order.getJMSRedelivered()) {
                say("again", Integer.parseInt(text));
            }
            jms.convertAndSend(part + ".out", text);
            say("passed", Integer.parseInt(text));
        } catch (JMSException e) {
            throw new IllegalStateException(e);
        }
        ahead.release();
    }

    void ask() {
        jms.setReceiveTimeout(8000);
        ExecutorService requests = Executors.newCachedThreadPool();
        take(1, n -> {
            Future<String> outcome = requests.submit(() -> {
                Message reply = jms.sendAndReceive(part + ".in", s -> s.createTextMessage(Integer.toString(n)));
                return reply == null ? "unanswered" : ((TextMessage) reply).getText().equals("re: " + n) ? "answered" : "wrong";
            });
            try {
                say(outcome.get(20, TimeUnit.SECONDS), n);
            } catch (TimeoutException e) {
                say("stuck", n);
            }
            ahead.release();
        });
    }

    /** Answers requests: what it returns is sent to where the request says. */
    public static class Clerk {
        public String handleMessage(String order) {
            return "re: " + order;
        }
    }

    interface Order {
        void send(int from) throws Exception;
    }

    /** Takes orders in a thread of its own, so many at a time. */
    void take(int together, Order order) {
        new Thread(() -> {
            try {
                for (int n = 1; taking; n += together) {
                    ahead.acquire(together);
                    String outcome = "sent";
                    try {
                        order.send(n);
                    } catch (TransactionException e) {
                        outcome = "doubt";
                        ahead.release(together);
                    }
                    for (int i = n; i < n + together; i++) {
                        say(outcome, i);
                    }
                }
                say("ended", 0);
            } catch (Exception e) {
                e.printStackTrace();
                System.exit(1);
            }
        }).start();
    }
}
