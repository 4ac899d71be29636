import java.nio.file.Path;
import org.apache.activemq.broker.BrokerFactory;

/** Runs ActiveMQ with the configuration file that the argument names, until a signal stops it. */
public class StockBroker {
    public static void main(String[] args) throws Exception {
        BrokerFactory.createBroker("xbean:" + Path.of(args[0]).toUri(), true).waitUntilStopped();
    }
}
