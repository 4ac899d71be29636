import java.io.File;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.broker.TransportConnector;
import org.apache.activemq.store.kahadb.KahaDBPersistenceAdapter;

/**
 * Runs a broker of ActiveMQ that keeps its messages on disk, until it is killed. Arguments: its port for OpenWire, a
 * directory, and optionally an IP address. It recognises what a bridge sends again, if each producer sends to one queue.
 */
public class Neighbour {
    public static void main(String[] args) throws Exception {
        BrokerService broker = new BrokerService();
        broker.setBrokerName("neighbour");
        broker.setUseJmx(false);
        KahaDBPersistenceAdapter store = new KahaDBPersistenceAdapter();
        store.setDirectory(new File(args[1]));
        if (Boolean.getBoolean("neighbour.noSync")) { // for tests that never kill this broker
            store.setJournalDiskSyncStrategy("never");
            store.setEnableIndexDiskSyncs(false);
        }
        broker.setPersistenceAdapter(store);
        TransportConnector port = broker.addConnector("tcp://" + (args.length > 2 ? args[2] : "127.0.0.1") + ":" + args[0]);
        port.setAuditNetworkProducers(true);
        broker.start();
        broker.waitUntilStarted();
        System.out.println("started");
        broker.waitUntilStopped();
    }
}
