import java.io.IOException;
import java.lang.reflect.Array;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.Locale;
import java.util.Set;
import java.util.TreeMap;
import java.util.zip.CRC32;
import org.apache.activemq.command.*;
import org.apache.activemq.openwire.DataStreamMarshaller;
import org.apache.activemq.openwire.OpenWireFormat;
import org.apache.activemq.openwire.v12.MarshallerFactory;
import org.apache.activemq.util.ByteSequence;

/**
 * Fills every structure of ActiveMQ's client with values that follow from the names of its properties, and prints a
 * checksum of its bytes in each version. samples_test.go makes the same structures.
 *
 * With the arguments TYPE ROUND VERSION, it prints the bytes themselves.
 */
public class Vectors {
    static final int ROUNDS = 4;
    static final Set<String> NOT_SENT = Set.of("from", "to", "redelivered", "readonlyproperties", "readonlybody", "connection",
        "memoryusage", "regiondestination", "text", "properties", "acknowledgecallback", "datalocator", "futureorsequencelong",
        "entrylocator", "plistlocator", "transportcontext", "subcriptionname", "transmitcallback", "consumer", "rollbackcause",
        "currentprefetchsize", "passiveslave", "magic", "compositedestinations", "networkttl");

    public static void main(String[] args) throws Exception {
        for (int type = 1; type < 128; type++) {
            for (int round = 0; round < ROUNDS; round++) {
                for (boolean tight : new boolean[] {false, true}) {
                    if (args.length > 0) {
                        if (type == Integer.parseInt(args[0]) && round == Integer.parseInt(args[1])) {
                            System.out.println(hex(marshal(type, round, Integer.parseInt(args[2]), tight)));
                        }
                        continue;
                    }
                    line(type, round, tight);
                }
            }
        }
    }

    /** Prints the versions in which the bytes are others than in the one before. */
    static void line(int type, int round, boolean tight) throws Exception {
        if (round == 3 && type >= 100 && type < 110) {
            return; // a destination without a name
        }
        StringBuilder s = new StringBuilder();
        String last = "";
        for (int version = 1; version <= 12; version++) {
            byte[] b = marshal(type, round, version, tight);
            String sum = "none";
            if (b != null) {
                CRC32 crc = new CRC32();
                crc.update(b);
                sum = String.format("%08x", crc.getValue());
            }
            if (!sum.equals(last)) {
                s.append(" ").append(version).append(":").append(sum);
            }
            last = sum;
        }
        if (!s.toString().equals(" 1:none")) {
            System.out.println(type + " " + round + " " + (tight ? "tight" : "loose") + s);
        }
    }

    static byte[] marshal(int type, int round, int version, boolean tight) throws Exception {
        OpenWireFormat format = new OpenWireFormat(version);
        format.setCacheEnabled(false);
        format.setTightEncodingEnabled(tight);
        format.setStackTraceEnabled(true);
        Class<?> c = classOf(type);
        if (c == null) {
            return null;
        }
        ByteSequence b;
        try {
            b = format.marshal(make(c, "", round, 0));
        } catch (IOException e) {
            if (e.getMessage().startsWith("Unknown data type")) {
                return null;
            }
            throw e;
        }
        byte[] out = new byte[b.length];
        System.arraycopy(b.data, b.offset, out, 0, b.length);
        return out;
    }

    static Class<?> classOf(int type) throws Exception {
        DataStreamMarshaller m = MarshallerFactory.createMarshallerMap(new OpenWireFormat(12))[type];
        return m == null ? null : m.createObject().getClass();
    }

    static Object make(Class<?> c, String name, int round, int depth) throws Exception {
        if (round == 3 && depth > 0) {
            return null;
        }
        if (c == ActiveMQDestination.class) {
            c = new Class<?>[] {ActiveMQQueue.class, ActiveMQTopic.class, ActiveMQTempQueue.class, ActiveMQTempTopic.class}[round];
        } else if (c == TransactionId.class) {
            c = round == 0 ? XATransactionId.class : LocalTransactionId.class;
        } else if (c == DataStructure.class) {
            c = name.equals("objectid") ? ConsumerId.class : DestinationInfo.class;
        } else if (c == Message.class) {
            c = ActiveMQTextMessage.class;
        } else if (c.getSimpleName().equals("BooleanExpression")) {
            c = NetworkBridgeFilter.class;
        }
        Object o = c.getDeclaredConstructor().newInstance();
        TreeMap<String, Method> setters = new TreeMap<>();
        for (Method m : c.getMethods()) {
            String n = m.getName();
            if (!n.startsWith("set") || m.getParameterCount() != 1 || Modifier.isStatic(m.getModifiers())) {
                continue;
            }
            n = n.substring(3).toLowerCase(Locale.ROOT);
            if (NOT_SENT.contains(n) || n.startsWith("jms") && !n.equals("jmsxgroupfirstforconsumer") || n.equals("value") && c == MessageId.class
                || m.getName().equals("setMessageID") && c == MessageAck.class
                || c == WireFormatInfo.class && !n.equals("version") && !n.equals("marshalledproperties")) {
                continue;
            }
            setters.put(n, m);
        }
        for (var e : setters.entrySet()) {
            Class<?> t = e.getValue().getParameterTypes()[0];
            Object v = value(t, e.getKey(), round, depth + 1);
            if (v == null && c.getSimpleName().endsWith("Id") && c != MessageId.class) {
                v = t == String.class ? "" : t == byte[].class ? new byte[0] : t == ConnectionId.class ? new ConnectionId("") : null; // never null
            }
            if (v != null || DataStructure.class.isAssignableFrom(t)) {
                e.getValue().invoke(o, v);
            }
        }
        return o;
    }

    static Object value(Class<?> t, String name, int round, int depth) throws Exception {
        int h = name.hashCode();
        long number = new long[] {h & 0xffff, h & 0xffffffffL, (long) h * h * (h | 1), 0}[round];
        if (t == boolean.class) {
            return (h >> (3 + 5 * round) & 1) != 0 && round != 3;
        } else if (t == byte.class) {
            return (byte) (number & 0x7f);
        } else if (t == int.class) {
            return (int) number;
        } else if (t == long.class) {
            return number;
        } else if (t == String.class) {
            return round == 3 ? null : round == 1 ? name + "\0\u00e9\u20ac\ud834\udd1e" : name;
        } else if (t == byte[].class) {
            return round == 3 ? null : name.getBytes();
        } else if (t == ByteSequence.class) {
            return round == 3 ? null : new ByteSequence(name.getBytes());
        } else if (t == Throwable.class) {
            return round == 3 ? null : exception(name);
        } else if (t.isArray()) {
            if (depth > 1 || round == 3) {
                return null;
            }
            Object a = Array.newInstance(t.getComponentType(), 2);
            Array.set(a, 0, make(t.getComponentType() == DataStructure.class ? XATransactionId.class : t.getComponentType(), name, round, depth));
            return a;
        } else if (DataStructure.class.isAssignableFrom(t) || t.getSimpleName().equals("BooleanExpression")) {
            return make(t, name, round, depth);
        }
        return null; // not sent
    }

    static Throwable exception(String name) {
        Throwable cause = new IOException();
        cause.setStackTrace(new StackTraceElement[0]);
        Throwable t = new IllegalStateException(name, cause);
        t.setStackTrace(new StackTraceElement[] {
            new StackTraceElement("org.example.Main", "run", "Main.java", 7), new StackTraceElement("org.example.Main", "call", null, -2)});
        return t;
    }

    static String hex(byte[] b) {
        StringBuilder s = new StringBuilder();
        for (byte x : b) {
            s.append(String.format("%02x", x));
        }
        return s.toString();
    }
}
