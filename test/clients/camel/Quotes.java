// Request and reply with Apache Camel, on a named reply queue. The service starts only when all requests are open.
//
//     Quotes URL REQUESTS REPLY_OPTIONS
//
// A URL with amqp:// selects Qpid JMS. The program prints the number of correct replies after each tenth of the requests.
import jakarta.jms.ConnectionFactory;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.stream.IntStream;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.camel.CamelContext;
import org.apache.camel.Exchange;
import org.apache.camel.ExchangePattern;
import org.apache.camel.ProducerTemplate;
import org.apache.camel.builder.RouteBuilder;
import org.apache.camel.component.jms.JmsComponent;
import org.apache.camel.impl.DefaultCamelContext;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.messaginghub.pooled.jms.JmsPoolConnectionFactory;

public class Quotes {
    public static void main(String[] args) throws Exception {
        System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "warn");
        System.setProperty("java.util.concurrent.ForkJoinPool.common.parallelism", "20");
        String url = args[0], replyOptions = args[2];
        int requests = Integer.parseInt(args[1]);

        ConnectionFactory plain = url.contains("amqp://") ? new JmsConnectionFactory(url) : new ActiveMQConnectionFactory(url);
        if (plain instanceof ActiveMQConnectionFactory openWire) {
            openWire.setCheckForDuplicates(false); // or it rejects a request that a failover moves to another consumer
        }
        JmsPoolConnectionFactory pool = new JmsPoolConnectionFactory();
        pool.setConnectionFactory(plain);
        JmsComponent jms = JmsComponent.jmsComponent(pool);
        jms.getConfiguration().setListenerConnectionFactory(plain); // the pool can leak consumers when a listener recovers
        CamelContext camel = new DefaultCamelContext();
        camel.addComponent("jms", jms);
        camel.addRoutes(new RouteBuilder() {
            @Override
            public void configure() {
                from("direct:quote")
                    .to("jms:queue:quotes?replyTo=quotes.replies&requestTimeout=600000&" + replyOptions);

                from("jms:queue:quotes?transacted=true&lazyCreateTransactionManager=false&cacheLevelName=CACHE_CONSUMER&concurrentConsumers=20")
                    .routeId("service").autoStartup(false)
                    .setBody(simple("price of ${body}"));
            }
        });
        camel.start();

        ProducerTemplate template = camel.createProducerTemplate();
        template.setThreadedAsyncMode(false); // an open request needs no thread
        BlockingQueue<Exchange> answered = new LinkedBlockingQueue<>();
        IntStream.range(0, requests).parallel().forEach(i -> {
            Exchange request = camel.getEndpoint("direct:quote").createExchange(ExchangePattern.InOut);
            request.setProperty("item", i);
            request.getIn().setBody("item " + i);
            template.asyncSend("direct:quote", request).whenComplete((done, failure) -> answered.add(request));
        });
        camel.getRouteController().startRoute("service");

        for (int n = 1; n <= requests; n++) {
            Exchange done = answered.take();
            String reply = done.getMessage().getBody(String.class);
            if (!("price of item " + done.getProperty("item")).equals(reply)) {
                System.out.println("request " + done.getProperty("item") + " got " + reply + ": " + done.getException());
                System.exit(1);
            }
            if (n % (requests / 10) == 0) {
                System.out.println(n);
            }
        }
        System.exit(0);
    }
}
