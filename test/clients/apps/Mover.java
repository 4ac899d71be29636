import com.arjuna.ats.arjuna.common.ObjectStoreEnvironmentBean;
import com.arjuna.ats.arjuna.common.arjPropertyManager;
import com.arjuna.ats.arjuna.common.recoveryPropertyManager;
import com.arjuna.ats.arjuna.recovery.RecoveryManager;
import com.arjuna.ats.arjuna.recovery.RecoveryModule;
import com.arjuna.ats.internal.arjuna.recovery.AtomicActionRecoveryModule;
import com.arjuna.ats.internal.jta.recovery.arjunacore.JTANodeNameXAResourceOrphanFilter;
import com.arjuna.ats.internal.jta.recovery.arjunacore.JTATransactionLogXAResourceOrphanFilter;
import com.arjuna.ats.internal.jta.recovery.arjunacore.XARecoveryModule;
import com.arjuna.ats.jta.TransactionManager;
import com.arjuna.ats.jta.common.JTAEnvironmentBean;
import com.arjuna.ats.jta.common.jtaPropertyManager;
import com.arjuna.ats.jta.recovery.XAResourceRecoveryHelper;
import com.arjuna.common.internal.util.propertyservice.BeanPopulator;
import java.io.IOException;
import java.io.Serializable;
import java.util.List;
import java.util.logging.Level;
import java.util.logging.Logger;
import javax.jms.Message;
import javax.jms.MessageConsumer;
import javax.jms.MessageProducer;
import javax.jms.XAConnection;
import javax.jms.XASession;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.apache.activemq.ActiveMQXAConnectionFactory;

/**
 * Moves messages from xa.in to xa.out until there are none, each in a transaction of the transaction manager Narayana. Two
 * connections take part, one receives and one sends, and between them gates that say "prepare 1", "commit 3" and so on, and
 * wait for a line: there the broker or this program can be killed. It recovers first what an earlier run left.
 *
 *   Mover URL DIRECTORY [branches] [sender]
 *
 * With "branches" each connection has a branch of its own. Else ActiveMQ's client says that both are the same resource, and
 * they share one. With "sender" the one that sends takes part first, and so takes the steps of a shared branch.
 */
public class Mover {
    static ActiveMQXAConnectionFactory factory;
    static RecoveryManager recovery;
    static boolean senderFirst;

    public static void main(String[] args) throws Exception {
        Logger.getLogger("").setLevel(Level.OFF); // the transaction manager's, which tells of each failover at length
        Thread.currentThread().setUncaughtExceptionHandler((thread, e) -> {
            e.printStackTrace();
            System.exit(1);
        });
        factory = new ActiveMQXAConnectionFactory("user", "", args[0]);
        factory.setRmIdFromConnectionId(List.of(args).contains("branches"));
        senderFirst = List.of(args).contains("sender");
        configure(args[1]);
        recover();
        Gate.open = false;
        move();
        Gate.open = true;
        recover();
        System.out.println("end");
        System.exit(0);
    }

    static void configure(String directory) throws Exception {
        for (String store : new String[] {null, "communicationStore", "stateStore"}) {
            BeanPopulator.getNamedInstance(ObjectStoreEnvironmentBean.class, store).setObjectStoreDir(directory);
        }
        arjPropertyManager.getCoreEnvironmentBean().setNodeIdentifier("mover");
        JTAEnvironmentBean jta = jtaPropertyManager.getJTAEnvironmentBean();
        jta.setXaRecoveryNodes(List.of("mover"));
        jta.setXaResourceOrphanFilterClassNames(
            List.of(JTATransactionLogXAResourceOrphanFilter.class.getName(), JTANodeNameXAResourceOrphanFilter.class.getName()));
        jta.setOrphanSafetyInterval(1);
        recoveryPropertyManager.getRecoveryEnvironmentBean()
            .setRecoveryModuleClassNames(List.of(AtomicActionRecoveryModule.class.getName(), XARecoveryModule.class.getName()));
        recoveryPropertyManager.getRecoveryEnvironmentBean().setRecoveryBackoffPeriod(1);
        recovery = RecoveryManager.manager(RecoveryManager.DIRECT_MANAGEMENT);
        for (RecoveryModule module : recovery.getModules()) {
            if (module instanceof XARecoveryModule xa) {
                xa.addXAResourceRecoveryHelper(new Recovery());
            }
        }
    }

    /** Ends all branches that are prepared: as the log says, or back if it says nothing. */
    static void recover() throws Exception {
        XAConnection connection = factory.createXAConnection();
        XAResource branches = connection.createXASession().getXAResource();
        int left;
        do {
            recovery.scan();
            left = branches.recover(XAResource.TMSTARTRSCAN | XAResource.TMENDRSCAN).length;
            System.out.println("left " + left);
        } while (left > 0);
        connection.close();
    }

    /** Gives the recovery its access to the broker. */
    static class Recovery implements XAResourceRecoveryHelper {
        final XAResource[] branches = new XAResource[1];

        public boolean initialise(String parameter) {
            return true;
        }

        public XAResource[] getXAResources() throws Exception {
            if (branches[0] == null) {
                branches[0] = factory.createXAConnection().createXASession().getXAResource();
            }
            return branches;
        }
    }

    static void move() throws Exception {
        XAConnection from = factory.createXAConnection();
        from.start();
        XASession receiving = from.createXASession();
        MessageConsumer in = receiving.createConsumer(receiving.createQueue("xa.in"));
        XASession sending = factory.createXAConnection().createXASession();
        MessageProducer out = sending.createProducer(sending.createQueue("xa.out"));
        XAResource first = (senderFirst ? sending : receiving).getXAResource();
        XAResource second = (senderFirst ? receiving : sending).getXAResource();
        for (int idle = 0; idle < 5; ) { // the broker needs four seconds to close a consumer that has stopped acknowledging
            TransactionManager.transactionManager().begin();
            enlist(new Gate(1));
            enlist(first);
            enlist(new Gate(2));
            enlist(second);
            enlist(new Gate(3));
            Message m = null;
            try {
                m = in.receive(1000);
            } catch (javax.jms.IllegalStateException closed) {
                in = receiving.createConsumer(receiving.createQueue("xa.in"));
                idle = 0;
            }
            if (m == null) {
                TransactionManager.transactionManager().rollback();
                idle++;
                continue;
            }
            System.out.println("begin");
            out.send(m);
            try {
                TransactionManager.transactionManager().commit();
            } catch (Exception e) {
                System.out.println("not committed: " + e);
            }
            idle = 0;
        }
    }

    static void enlist(XAResource resource) throws Exception {
        TransactionManager.transactionManager().getTransaction().enlistResource(resource);
    }

    /** Takes part in a transaction as a database would, and waits at each step. */
    static class Gate implements XAResource, Serializable {
        static volatile boolean open = true;
        final int number;

        Gate(int number) {
            this.number = number;
        }

        void pass(String step) {
            if (open) {
                return;
            }
            System.out.println(step + " " + number);
            try {
                System.in.read();
            } catch (IOException e) {
                throw new IllegalStateException(e);
            }
        }

        public int prepare(Xid x) {
            pass("prepare");
            return XA_OK;
        }

        public void commit(Xid x, boolean onePhase) {
            pass("commit");
        }

        public void start(Xid x, int flags) { }

        public void end(Xid x, int flags) { }

        public void rollback(Xid x) { }

        public void forget(Xid x) { }

        public Xid[] recover(int flag) {
            return new Xid[0];
        }

        public boolean isSameRM(XAResource other) {
            return false;
        }

        public int getTransactionTimeout() {
            return 0;
        }

        public boolean setTransactionTimeout(int seconds) {
            return false;
        }
    }
}
