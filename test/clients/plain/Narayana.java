import com.arjuna.ats.arjuna.common.arjPropertyManager;
import com.arjuna.ats.arjuna.common.recoveryPropertyManager;
import com.arjuna.ats.arjuna.recovery.RecoveryManager;
import com.arjuna.ats.internal.arjuna.recovery.AtomicActionRecoveryModule;
import com.arjuna.ats.internal.jta.recovery.arjunacore.JTAActionStatusServiceXAResourceOrphanFilter;
import com.arjuna.ats.internal.jta.recovery.arjunacore.JTANodeNameXAResourceOrphanFilter;
import com.arjuna.ats.internal.jta.recovery.arjunacore.JTATransactionLogXAResourceOrphanFilter;
import com.arjuna.ats.internal.jta.recovery.arjunacore.XARecoveryModule;
import com.arjuna.ats.jta.TransactionManager;
import com.arjuna.ats.jta.common.jtaPropertyManager;
import com.arjuna.ats.jta.recovery.XAResourceRecoveryHelper;
import java.util.List;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.XAConnection;
import javax.jms.XASession;
import javax.transaction.xa.XAResource;
import org.apache.activemq.ActiveMQXAConnectionFactory;

/** The transaction manager Narayana, and an application that moves messages with it. */
final class Narayana {
    private static final String NODE = "plain";
    private static boolean started;

    private Narayana() { }

    /** Passes each message on in a transaction of two phases. One consumer serves all transactions. */
    static void move(Application app) throws Exception {
        start(app.url());
        XAConnection connection = new ActiveMQXAConnectionFactory(app.url()).createXAConnection();
        connection.start();
        XASession session = connection.createXASession();
        MessageConsumer in = session.createConsumer(session.createQueue(app.name()));
        MessageProducer out = session.createProducer(session.createQueue(app.name() + ".out"));
        app.say("ready", "");
        while (true) {
            try {
                begin(session.getXAResource());
                Message message = in.receive(1000);
                if (message != null) {
                    out.send(session.createTextMessage(app.process(message)));
                    enlist(new Database(null));
                }
                TransactionManager.transactionManager().commit();
            } catch (Exception e) {
                abandon(app, e);
                app.waitBeforeRetry();
            }
        }
    }

    static void begin(XAResource broker) throws Exception {
        TransactionManager.transactionManager().begin();
        enlist(broker);
    }

    static void enlist(XAResource resource) throws Exception {
        if (!TransactionManager.transactionManager().getTransaction().enlistResource(resource)) {
            throw new IllegalStateException("the transaction has refused a resource");
        }
    }

    /** Reports an exception, and rolls back the thread's transaction if it is still open. */
    static void abandon(Application app, Exception cause) {
        app.say("exception", cause);
        try {
            if (TransactionManager.transactionManager().getTransaction() != null) {
                TransactionManager.transactionManager().rollback();
            }
        } catch (Exception e) {
            app.say("exception", e);
        }
    }

    /** Starts the recovery of prepared branches. It runs every few seconds, because a test cannot wait for the default of minutes. */
    static synchronized void start(String url) throws Exception {
        if (started) {
            return;
        }
        started = true;
        arjPropertyManager.getCoreEnvironmentBean().setNodeIdentifier(NODE);
        var jta = jtaPropertyManager.getJTAEnvironmentBean();
        jta.setXaRecoveryNodes(List.of(NODE));
        jta.setXaResourceOrphanFilterClassNames(List.of(JTATransactionLogXAResourceOrphanFilter.class.getName(),
            JTANodeNameXAResourceOrphanFilter.class.getName(), JTAActionStatusServiceXAResourceOrphanFilter.class.getName()));
        jta.setOrphanSafetyInterval(5000);
        var recovery = recoveryPropertyManager.getRecoveryEnvironmentBean();
        recovery.setRecoveryModuleClassNames(List.of(AtomicActionRecoveryModule.class.getName(), XARecoveryModule.class.getName()));
        recovery.setPeriodicRecoveryPeriod(3);
        recovery.setRecoveryBackoffPeriod(2);
        XAResource broker = new ActiveMQXAConnectionFactory(url).createXAConnection().createXASession().getXAResource();
        RecoveryManager.manager().initialize();
        XARecoveryModule.getRegisteredXARecoveryModule().addXAResourceRecoveryHelper(new XAResourceRecoveryHelper() {
            @Override
            public boolean initialise(String parameter) {
                return true;
            }

            @Override
            public XAResource[] getXAResources() {
                return new XAResource[] {broker};
            }
        });
    }
}
