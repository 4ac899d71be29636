import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.AppenderBase;
import java.util.concurrent.CountDownLatch;
import org.slf4j.LoggerFactory;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.messaging.handler.annotation.SendTo;

/**
 * Answers each order with a shipment, in a Spring Boot application that declares no bean. The arguments are a name and a
 * broker URL. Further settings are system properties. See ../README.md for the output.
 */
@EnableAutoConfiguration
public class Shop {
    private static final int WORK_MS = 100; // most failovers then meet an open transaction

    private static String application;

    public static void main(String[] args) {
        application = args[0];
        SpringApplication.run(Shop.class, "--name=" + application, "--spring.activemq.broker-url=" + args[1],
            "--spring.main.banner-mode=off", "--logging.level.root=warn", "--logging.exception-conversion-word=%nopex");
        reportWarnings();
        System.out.println(application + " ready");
    }

    /** Spring catches the exceptions of a listener's session, and logs them. */
    private static void reportWarnings() {
        var reporter = new AppenderBase<ILoggingEvent>() {
            @Override
            protected void append(ILoggingEvent event) {
                System.out.println(application + " exception " + event.getFormattedMessage());
            }
        };
        reporter.start();
        ((Logger) LoggerFactory.getLogger("org.springframework.jms")).addAppender(reporter);
    }

    @JmsListener(destination = "${name}")
    @SendTo("${name}.out")
    String ship(String order) throws InterruptedException {
        if (System.getenv("DATABASE_DOWN") != null) {
            System.out.println(application + " hangs");
            new CountDownLatch(1).await();
        }
        Thread.sleep(WORK_MS);
        return order;
    }
}
