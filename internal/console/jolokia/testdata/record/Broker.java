import org.apache.activemq.broker.BrokerService;

/** An ActiveMQ whose MBeans an agent of Jolokia, which is started with it, shows. */
public class Broker {
    public static void main(String[] args) throws Exception {
        BrokerService b = new BrokerService();
        b.setBrokerName("localhost");
        b.setDataDirectory(args[0]);
        b.setSchedulerSupport(true);
        b.getManagementContext().setCreateConnector(false);
        b.addConnector("tcp://127.0.0.1:" + args[1]).setName("openwire");
        b.start();
        System.out.println("started");
        b.waitUntilStopped();
    }
}
