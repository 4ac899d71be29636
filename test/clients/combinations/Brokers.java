import java.io.IOException;
import java.nio.file.Paths;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.activemq.broker.BrokerFactory;
import org.apache.activemq.broker.BrokerService;
import org.apache.activemq.broker.region.Destination;
import org.apache.activemq.broker.region.DurableTopicSubscription;
import org.apache.activemq.broker.region.RegionBroker;
import org.apache.activemq.broker.region.TopicRegion;
import org.apache.activemq.broker.scheduler.SchedulerBroker;

/** The real ActiveMQ brokers of the combination test. They share one JVM, which makes each start fast. */
public final class Brokers {
    private static final Map<String, BrokerService> RUNNING = new ConcurrentHashMap<>();

    private Brokers() {
    }

    /** Serves requests until the input ends. */
    public static void main(String[] args) throws IOException {
        Requests.serve(Brokers::handle);
    }

    private static String handle(String command, String name, List<String> args) throws Exception {
        switch (command) {
            case "start" -> start(name, args.get(0));
            case "stop" -> stop(name);
            case "pending" -> {
                return pending(RUNNING.get(name));
            }
            default -> throw new IllegalArgumentException("unknown command " + command);
        }
        return "";
    }

    private static void start(String name, String file) throws Exception {
        stop(name);
        BrokerService broker = BrokerFactory.createBroker("xbean:" + Paths.get(file).toUri() + "?validate=false");
        RUNNING.put(name, broker);
        broker.start();
        broker.waitUntilStarted();
    }

    private static void stop(String name) throws Exception {
        BrokerService broker = RUNNING.remove(name);
        if (broker != null) {
            broker.stop();
            broker.waitUntilStopped();
        }
    }

    /** Returns "COUNT NAME" for the scheduler and for each subscription and queue that holds messages. */
    private static String pending(BrokerService broker) throws Exception {
        StringJoiner items = new StringJoiner("\t");
        SchedulerBroker scheduler = (SchedulerBroker) broker.getBroker().getAdaptor(SchedulerBroker.class);
        add(items, scheduler.getJobScheduler().getAllJobs().size(), "scheduler");
        RegionBroker regions = (RegionBroker) broker.getRegionBroker();
        for (DurableTopicSubscription s : ((TopicRegion) regions.getTopicRegion()).getDurableSubscriptions().values()) {
            add(items, s.getPendingQueueSize() + s.getDispatchedQueueSize(), "subscription " + s.getSubscriptionKey());
        }
        for (Destination queue : regions.getQueueRegion().getDestinationMap().values()) {
            add(items, queue.getDestinationStatistics().getMessages().getCount(), "queue://" + queue.getName());
        }
        return items.toString();
    }

    private static void add(StringJoiner items, long count, String name) {
        if (count > 0) {
            items.add(count + " " + name);
        }
    }
}
