import jakarta.jms.JMSException;
import jakarta.jms.TextMessage;
import java.io.IOException;
import java.io.PrintStream;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import org.apache.activemq.transport.DefaultTransportListener;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.activemq.autoconfigure.ActiveMQConnectionFactoryCustomizer;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.jms.JmsException;
import org.springframework.jms.annotation.JmsListenerConfigurer;
import org.springframework.jms.config.SimpleJmsListenerEndpoint;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.support.JmsUtils;

/**
 * Runs streams at full speed in a Spring Boot application with a pool and transacted listeners. A listener passes each
 * message on to a second queue, whose listener reports it. See ../README.md for the output.
 */
@EnableAutoConfiguration
public class BootStreams {
    private static final int MAX_BACKLOG = 100;
    private static final Map<String, Integer> RECEIVED = new ConcurrentHashMap<>();
    private static final PrintStream EVENTS = System.out;
    private static List<String> names;
    private static volatile boolean sending = true;

    /** Takes the broker URL and the names of the streams. */
    public static void main(String[] args) throws IOException {
        names = List.of(args).subList(1, args.length);
        System.setOut(System.err); // for Spring's log
        var context = SpringApplication.run(BootStreams.class, "--spring.activemq.broker-url=" + args[0],
            "--spring.activemq.pool.enabled=true", "--spring.jms.listener.session.transacted=true",
            "--spring.main.banner-mode=off", "--logging.level.root=warn", "--logging.exception-conversion-word=%nopex");
        for (String name : names) {
            new Thread(() -> send(context.getBean(JmsTemplate.class), name)).start();
        }
        while (System.in.read() >= 0) {
            sending = false;
        }
        System.exit(0);
    }

    private static void send(JmsTemplate template, String name) {
        try {
            int number = 0;
            while (sending) {
                if (number - RECEIVED.getOrDefault(name, 0) < MAX_BACKLOG) {
                    template.convertAndSend(name + ".in", Integer.toString(++number));
                } else {
                    Thread.sleep(1);
                }
            }
            say(name, "ended", number);
        } catch (JmsException | InterruptedException e) {
            say(name, "failed", e);
        }
    }

    @Bean
    ActiveMQConnectionFactoryCustomizer reportLostConnections() {
        return factory -> factory.setTransportListener(new DefaultTransportListener() {
            @Override
            public void transportInterupted() {
                say(names.getFirst(), "lost", "interrupted");
            }
        });
    }

    @Bean
    JmsListenerConfigurer listeners(JmsTemplate template) {
        return registrar -> names.forEach(name -> {
            registrar.registerEndpoint(listener(name + ".in", body -> template.convertAndSend(name + ".out", body)));
            registrar.registerEndpoint(listener(name + ".out", body -> {
                RECEIVED.merge(name, Integer.valueOf(body), Math::max);
                say(name, "got", body);
            }));
        });
    }

    private static SimpleJmsListenerEndpoint listener(String queue, Consumer<String> handle) {
        var endpoint = new SimpleJmsListenerEndpoint();
        endpoint.setId(queue);
        endpoint.setDestination(queue);
        endpoint.setMessageListener(message -> {
            try {
                handle.accept(((TextMessage) message).getText());
            } catch (JMSException e) {
                throw JmsUtils.convertJmsAccessException(e);
            }
        });
        return endpoint;
    }

    private static void say(String name, String event, Object value) {
        EVENTS.println(name + " " + event + " " + value);
    }
}
