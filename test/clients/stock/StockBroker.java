import org.apache.activemq.broker.BrokerFactory;

/** Runs ActiveMQ with the configuration file that the argument names, until a signal stops it. */
public class StockBroker {
    public static void main(String[] args) throws Exception {
        BrokerFactory.createBroker("xbean:" + args[0], true).waitUntilStopped();
    }
}
