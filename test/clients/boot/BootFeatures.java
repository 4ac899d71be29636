import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.Session;
import jakarta.jms.TextMessage;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.core.JmsTemplate;

/** Uses each kind of destination in a Spring Boot application that has no settings of its own, and prints what arrives. */
@EnableAutoConfiguration
public class BootFeatures {
    /** Exits with an exception if the broker refuses something. */
    public static void main(String[] args) throws JMSException {
        try (var context = SpringApplication.run(BootFeatures.class, args);
             var connection = context.getBean(ConnectionFactory.class).createConnection()) {
            var template = context.getBean(JmsTemplate.class);
            var reply = template.sendAndReceive("quotes", s -> s.createTextMessage("tea"));
            System.out.println("reply: " + ((TextMessage) reply).getText());

            connection.start();
            var session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
            var topic = session.createTopic("VirtualTopic.prices");
            var subscriber = session.createConsumer(topic);
            var copies = session.createConsumer(session.createQueue("Consumer.shop.VirtualTopic.prices"));
            var advisories = session.createConsumer(session.createTopic("ActiveMQ.Advisory.Consumer.Queue.quotes"));
            template.convertAndSend(topic, "42");
            System.out.println("topic: " + ((TextMessage) subscriber.receive()).getText());
            System.out.println("virtual topic: " + ((TextMessage) copies.receive()).getText());
            System.out.println("advisory: " + advisories.receive().getJMSType());
        }
    }

    @JmsListener(destination = "quotes")
    String quote(String item) {
        return "price of " + item;
    }
}
