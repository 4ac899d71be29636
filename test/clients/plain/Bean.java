import com.arjuna.ats.jta.TransactionManager;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.Timer;
import javax.jms.Message;
import javax.jms.MessageListener;
import javax.resource.spi.BootstrapContext;
import javax.resource.spi.endpoint.MessageEndpoint;
import javax.resource.spi.endpoint.MessageEndpointFactory;
import javax.resource.spi.work.Work;
import javax.resource.spi.work.WorkManager;
import javax.transaction.xa.XAResource;
import org.apache.activemq.ra.ActiveMQActivationSpec;
import org.apache.activemq.ra.ActiveMQResourceAdapter;

/**
 * One instance of a message-driven bean on ActiveMQ's resource adapter. It writes each message to a database, in a
 * transaction that the container manages with Narayana.
 */
record Bean(Application app, XAResource broker) implements MessageEndpoint, MessageListener {
    private static final int WORK_MS = 200; // most disturbances then meet an open transaction

    /** Does what an application server does to deploy the bean. */
    static void deploy(Application app) throws Exception {
        Narayana.start(app.url());
        var adapter = new ActiveMQResourceAdapter();
        adapter.setServerUrl(app.url());
        WorkManager threads = proxy(WorkManager.class, (self, method, args) -> {
            new Thread((Work) args[0]).start();
            return method.getReturnType() == long.class ? (Object) 0L : null;
        });
        adapter.start(proxy(BootstrapContext.class, (self, method, args) -> method.getName().equals("createTimer") ? new Timer() : threads));
        var spec = new ActiveMQActivationSpec();
        spec.setResourceAdapter(adapter);
        spec.setDestination(app.name());
        spec.setDestinationType("javax.jms.Queue");
        adapter.endpointActivation(proxy(MessageEndpointFactory.class, (self, method, args) -> switch (method.getName()) {
            case "createEndpoint" -> new Bean(app, (XAResource) args[0]);
            case "isDeliveryTransacted" -> true;
            case "hashCode" -> System.identityHashCode(self);
            case "equals" -> self == args[0];
            default -> null;
        }), spec);
        app.say("ready", "");
    }

    private static <T> T proxy(Class<T> type, InvocationHandler handler) {
        return type.cast(Proxy.newProxyInstance(Bean.class.getClassLoader(), new Class<?>[] {type}, handler));
    }

    @Override
    public void beforeDelivery(Method method) {
        try {
            Narayana.begin(broker);
        } catch (Exception e) {
            throw abandon(e);
        }
    }

    @Override
    public void onMessage(Message message) {
        try {
            Narayana.enlist(new Database(app.name() + " got " + app.process(message)));
            Thread.sleep(WORK_MS);
        } catch (Exception e) {
            throw abandon(e);
        }
    }

    @Override
    public void afterDelivery() {
        try {
            if (TransactionManager.transactionManager().getTransaction() != null) {
                TransactionManager.transactionManager().commit();
            }
        } catch (Exception e) {
            throw abandon(e);
        }
    }

    @Override
    public void release() { }

    private RuntimeException abandon(Exception cause) {
        Narayana.abandon(app, cause);
        return new IllegalStateException(cause);
    }
}
