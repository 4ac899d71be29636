import java.util.Scanner;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.springframework.jms.connection.CachingConnectionFactory;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.jms.listener.adapter.MessageListenerAdapter;

/** Sends each input line to a queue, and prints the messages of that queue. Arguments: URL QUEUE */
public class Orders {
    /** The container commits the message when this method returns, and rolls it back after an exception. */
    public void handleMessage(String body) {
        System.out.println("received " + body);
    }

    public static void main(String[] args) {
        var factory = new ActiveMQConnectionFactory(args[0]);
        String queue = args[1];

        var listener = new DefaultMessageListenerContainer();
        listener.setConnectionFactory(factory);
        listener.setDestinationName(queue);
        listener.setMessageListener(new MessageListenerAdapter(new Orders()));
        listener.setSessionTransacted(true);
        listener.afterPropertiesSet();
        listener.start();

        // Without the cache, JmsTemplate opens a connection for every message.
        var cache = new CachingConnectionFactory(factory);
        var template = new JmsTemplate(cache);
        for (var input = new Scanner(System.in); input.hasNextLine();) {
            String body = input.nextLine();
            template.convertAndSend(queue, body); // persistent; returns after the confirmation
            System.out.println("sent " + body);
        }
        listener.shutdown();
        cache.destroy();
    }
}
