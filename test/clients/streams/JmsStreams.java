import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageListener;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.springframework.jms.listener.DefaultMessageListenerContainer;

/** Runs streams with Spring and Qpid JMS; see ../README.md for the arguments and the output. */
public record JmsStreams(String name, boolean spring, boolean topic) implements MessageListener {
    private static final int PACE_MS = 100;
    private static volatile boolean sending = true;

    public static void main(String[] args) throws Exception {
        for (int i = 2; i < args.length; i++) {
            var stream = new JmsStreams(args[i], args[i].startsWith("spring"), args[i].endsWith("topic"));
            new Thread(() -> stream.run(args[0], args[1])).start();
        }
        while (System.in.read() >= 0) {
            sending = false;
        }
        System.exit(0);
    }

    private ConnectionFactory factory(String nodes) {
        String urls = nodes.replaceAll("[^,]+", spring ? "tcp://$0" : "amqp://$0");
        if (spring) {
            // example: ActiveMQ's Java client and Spring
            // urls is "tcp://node1:61616,tcp://node2:61616,tcp://node3:61616"; with ssl://, add soTimeout=7000 to the timeouts
            var timeouts = "?connectionTimeout=2000&wireFormat.maxInactivityDurationInitalDelay=2000";
            var factory = new ActiveMQConnectionFactory("failover:(" + urls.replace(",", timeouts + ",") + timeouts + ")?maxReconnectDelay=1000");
            // end of example
            return factory;
        }
        // example: Qpid JMS
        // urls is "amqp://node1:5672,amqp://node2:5672,amqp://node3:5672"
        var factory = new JmsConnectionFactory("failover:(" + urls + ")?failover.maxReconnectDelay=1000&jms.connectTimeout=2000"
            + "&failover.nested.amqp.idleTimeout=4000&failover.nested.transport.connectTimeout=2000");
        // end of example
        return factory;
    }

    private Session open(String nodes, String role) throws JMSException {
        Connection connection = factory(nodes).createConnection();
        connection.setClientID(name + role);
        connection.setExceptionListener(e -> say("failed", e));
        connection.start();
        return connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
    }

    private void listen(String nodes) throws JMSException, InterruptedException {
        if (!spring) {
            Session in = open(nodes, "-consumer");
            (topic ? in.createDurableSubscriber(in.createTopic(name), name) : in.createConsumer(in.createQueue(name))).setMessageListener(this);
            return;
        }
        var container = new DefaultMessageListenerContainer();
        container.setConnectionFactory(factory(nodes));
        container.setClientId(name + "-consumer");
        container.setDestinationName(name);
        container.setSubscriptionDurable(topic);
        container.setMessageListener(this);
        container.setSessionTransacted(true);
        container.setRecoveryInterval(PACE_MS);
        container.afterPropertiesSet();
        container.start();
        while (!container.isRegisteredWithDestination()) {
            Thread.sleep(PACE_MS);
        }
    }

    @Override
    public void onMessage(Message message) {
        try {
            say("got", ((TextMessage) message).getText());
        } catch (JMSException e) {
            say("failed", e);
        }
    }

    private void run(String producerNodes, String consumerNodes) {
        try {
            listen(consumerNodes);
            Session out = open(producerNodes, "-producer");
            var producer = out.createProducer(topic ? out.createTopic(name) : out.createQueue(name));
            int number = 0;
            while (sending) {
                producer.send(out.createTextMessage(Integer.toString(++number)));
                Thread.sleep(PACE_MS);
            }
            say("ended", number);
        } catch (JMSException | InterruptedException e) {
            say("failed", e);
        }
    }

    private void say(String event, Object value) {
        System.out.println(name + " " + event + " " + value);
    }
}
