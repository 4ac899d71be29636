import com.atomikos.icatch.jta.UserTransactionManager;
import com.atomikos.jms.AtomikosConnectionFactoryBean;
import javax.jms.Connection;
import javax.jms.ConnectionFactory;
import javax.jms.JMSException;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.Session;
import org.apache.activemq.ActiveMQXAConnectionFactory;

/** Passes each message on in a transaction of Atomikos. As in Spring, each transaction has its own session and consumer. */
final class Atomikos {
    private Atomikos() { }

    static void move(Application app) throws Exception {
        var pool = new AtomikosConnectionFactoryBean();
        pool.setUniqueResourceName("broker");
        pool.setXaConnectionFactory(new ActiveMQXAConnectionFactory(app.url()));
        var manager = new UserTransactionManager();
        manager.init();
        pool.init();
        app.say("ready", "");
        while (true) {
            try {
                manager.begin();
                moveOne(app, pool);
                manager.commit();
            } catch (Exception e) {
                app.say("exception", e);
                if (manager.getTransaction() != null) {
                    manager.rollback();
                }
                app.waitBeforeRetry();
            }
        }
    }

    private static void moveOne(Application app, ConnectionFactory pool) throws JMSException, InterruptedException {
        try (Connection connection = pool.createConnection();
             Session session = connection.createSession(true, Session.SESSION_TRANSACTED);
             MessageConsumer in = session.createConsumer(session.createQueue(app.name()))) {
            connection.start();
            Message message = in.receive(1000);
            if (message != null) {
                session.createProducer(session.createQueue(app.name() + ".out")).send(session.createTextMessage(app.process(message)));
            }
        }
    }
}
