import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.Enumeration;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import javax.jms.BytesMessage;
import javax.jms.JMSException;
import javax.jms.MapMessage;
import javax.jms.Message;
import javax.jms.MessageEOFException;
import javax.jms.ObjectMessage;
import javax.jms.Session;
import javax.jms.StreamMessage;
import javax.jms.TextMessage;
import org.apache.activemq.ActiveMQConnection;
import org.apache.activemq.ActiveMQConnectionFactory;

/**
 * Sends each JMS message type to the queue "exported", with and without compression, and prints their number. After a
 * line of input, it expects equal copies behind them in that queue, and prints each difference.
 */
public class Exported {
    private static final List<Object> VALUES = List.of(true, (byte) 1, (short) 2, 3, 4L, Long.MIN_VALUE, 1.1f, 2.0, Double.NaN, "01234", "\0ü😀");

    public static void main(String[] args) throws Exception {
        var connection = (ActiveMQConnection) new ActiveMQConnectionFactory(args[0]).createConnection();
        connection.setTrustAllPackages(true);
        connection.start();
        var session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
        var queue = session.createQueue("exported");
        var producer = session.createProducer(queue);
        int count = 0;
        for (boolean compressed : new boolean[] {false, true}) {
            connection.setUseCompression(compressed);
            for (Message m : messages(session)) {
                m.setJMSCorrelationID(compressed ? "" : "order-7");
                m.setJMSReplyTo(session.createTopic("replies"));
                m.setStringProperty("JMSXGroupID", "g");
                m.setIntProperty("JMSXGroupSeq", ++count);
                for (int i = 0; i < VALUES.size(); i++) {
                    m.setObjectProperty("p" + i, VALUES.get(i));
                }
                producer.send(m, Message.DEFAULT_DELIVERY_MODE, 7, 3_600_000);
            }
        }
        System.out.println(count);
        System.in.read();
        var consumer = session.createConsumer(queue);
        var all = new ArrayList<String>();
        while (all.size() < 2 * count) {
            all.add(describe(consumer.receive(120_000)));
        }
        for (int i = 0; i < count; i++) {
            if (!all.get(i).equals(all.get(count + i))) {
                System.out.println("sent " + all.get(i) + "\ngot  " + all.get(count + i));
            }
        }
        connection.close();
    }

    private static List<Message> messages(Session session) throws JMSException {
        var bytes = session.createBytesMessage();
        bytes.writeBytes(new byte[] {0, -1, 7});
        var map = session.createMapMessage();
        var stream = session.createStreamMessage();
        var values = new ArrayList<>(VALUES);
        values.addAll(List.of('c', new byte[] {-1}, "half \ud83d"));
        for (int i = 0; i < values.size(); i++) {
            map.setObject("v" + i, values.get(i));
            stream.writeObject(values.get(i));
        }
        map.setObject("nested", Map.of("list", List.of(1, 2L)));
        return List.of(session.createMessage(), session.createTextMessage(), session.createTextMessage(""), session.createTextMessage("\0ü😀"),
                session.createTextMessage("half \ud83d"), bytes, session.createBytesMessage(), map, session.createMapMessage(), stream,
                session.createObjectMessage(new ArrayList<>(VALUES)));
    }

    private static String describe(Message m) throws JMSException {
        var properties = new TreeMap<String, String>();
        for (Object name : Collections.list((Enumeration<?>) m.getPropertyNames())) {
            properties.put((String) name, typed(m.getObjectProperty((String) name)));
        }
        return Arrays.asList(m.getClass(), m.getJMSMessageID(), typed(m.getJMSCorrelationID()), m.getJMSReplyTo(), m.getJMSTimestamp(), m.getJMSExpiration(),
                m.getJMSPriority(), m.getJMSDeliveryMode(), m.getJMSRedelivered(), properties, body(m)).toString();
    }

    private static List<String> body(Message m) throws JMSException {
        var parts = new ArrayList<String>();
        if (m instanceof TextMessage text) {
            parts.add(typed(text.getText()));
        } else if (m instanceof ObjectMessage object) {
            parts.add(typed(object.getObject()));
        } else if (m instanceof BytesMessage bytes) {
            var all = new byte[(int) bytes.getBodyLength()];
            bytes.readBytes(all);
            parts.add(typed(all));
        } else if (m instanceof MapMessage map) {
            for (Object name : Collections.list((Enumeration<?>) map.getMapNames())) {
                parts.add(name + "=" + typed(map.getObject((String) name)));
            }
        } else if (m instanceof StreamMessage stream) {
            try {
                while (true) {
                    parts.add(typed(stream.readObject()));
                }
            } catch (MessageEOFException end) {
                return parts;
            }
        }
        return parts;
    }

    private static String typed(Object v) {
        return v instanceof byte[] bytes ? Arrays.toString(bytes) : v == null ? "null" : v.getClass().getSimpleName() + " " + v;
    }
}
