import java.lang.management.GarbageCollectorMXBean;
import java.lang.management.ManagementFactory;
import java.lang.management.RuntimeMXBean;
import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.Callable;
import javax.management.Attribute;
import javax.management.AttributeNotFoundException;
import javax.management.InstanceNotFoundException;
import javax.management.MBeanAttributeInfo;
import javax.management.MBeanServerConnection;
import javax.management.ObjectInstance;
import javax.management.ObjectName;
import javax.management.RuntimeMBeanException;
import javax.management.openmbean.CompositeData;
import javax.management.openmbean.TabularData;
import javax.management.remote.JMXConnector;
import javax.management.remote.JMXConnectorFactory;
import javax.management.remote.JMXServiceURL;
import sun.tools.jconsole.MemoryPoolProxy;
import sun.tools.jconsole.ProxyClient;

/**
 * Checks a node with the JDK's JMX API and with JConsole's client code, over Jolokia's connector. The arguments are the
 * console's address, the broker's name, and "master" or "slave". Prints one line for each failed check.
 */
public final class StandardClient {
  private static final String TEXT = String.class.getName();

  private final MBeanServerConnection server;
  private final ObjectName broker;

  private StandardClient(MBeanServerConnection server, ObjectName broker) {
    this.server = server;
    this.broker = broker;
  }

  public static void main(String[] args) throws Exception {
    String url = "service:jmx:jolokia://" + args[0] + "/api/jolokia/";
    Map<String, ?> login = Map.of(JMXConnector.CREDENTIALS, new String[] {"admin", "admin"});
    try (JMXConnector connector = JMXConnectorFactory.connect(new JMXServiceURL(url), login)) {
      ObjectName broker = new ObjectName("org.apache.activemq:type=Broker,brokerName=" + args[1]);
      StandardClient client = new StandardClient(connector.getMBeanServerConnection(), broker);
      boolean master = "master".equals(args[2]);
      if (master) {
        client.operations();
      } else {
        client.slave();
      }
      client.queries();
      client.allAttributes(master);
      jconsole(url);
    }
    System.out.println("done");
  }

  private static void check(String subject, Object want, Callable<Object> call) {
    Object got;
    try {
      got = call.call();
    } catch (Exception e) {
      got = e;
    }
    if (want instanceof Class<?> type ? !type.isInstance(got) : !want.equals(got)) {
      System.out.println(subject + ": got " + got + ", want " + want);
    }
  }

  private ObjectName below(String keys) throws Exception {
    return new ObjectName(broker + "," + keys);
  }

  private Object invoke(ObjectName name, String operation, String... arguments) throws Exception {
    String[] signature = new String[arguments.length];
    Arrays.fill(signature, TEXT);
    return server.invoke(name, operation, arguments, signature);
  }

  private void operations() throws Exception {
    ObjectName queue = below("destinationType=Queue,destinationName=a/b!c");
    ObjectName scheduler = below("service=JobScheduler,name=JMS");
    invoke(broker, "addQueue", "a/b!c");
    invoke(broker, "addQueue", "a/other");
    server.invoke(broker, "createDurableSubscriber", new Object[] {"app", "sub", "news", null}, new String[] {TEXT, TEXT, TEXT, TEXT});
    check("an empty table", 0, () -> ((TabularData) invoke(queue, "browseAsTable")).size());
    String id = (String) invoke(queue, "sendTextMessage", "hello");
    server.invoke(queue, "sendTextMessage", new Object[] {Map.of("AMQ_SCHEDULED_DELAY", "3600000"), "later"}, new String[] {"java.util.Map", TEXT});
    check("getAttribute", 1L, () -> server.getAttribute(queue, "QueueSize"));
    check("getAttributes", "[Name = a/b!c, Paused = false]", () -> server.getAttributes(queue, new String[] {"Name", "Missing", "Paused"}).toString());
    check("browse", "hello", () -> ((CompositeData[]) invoke(queue, "browse"))[0].get("Text"));
    check("getMessage", "hello", () -> ((CompositeData) invoke(queue, "getMessage", id)).get("Text"));
    check("browseAsTable", "hello", () -> ((TabularData) invoke(queue, "browseAsTable")).get(new Object[] {id}).get("Text"));
    check("browseMessages", 1, () -> ((List<?>) invoke(queue, "browseMessages")).size());
    check("AllJobs", 1, () -> ((TabularData) server.getAttribute(scheduler, "AllJobs")).size());
    check("queryMBeans with a pattern", 2, () -> server.queryMBeans(below("destinationType=Queue,destinationName=a/*"), null).size());
    check("an invalid selector", RuntimeMBeanException.class, () -> invoke(queue, "browse", "a = = 1"));
    check("setAttribute", AttributeNotFoundException.class, () -> {
      server.setAttribute(queue, new Attribute("MemoryLimit", 1L));
      return null;
    });
  }

  private void slave() {
    check("getAttributes", "[Slave = true]", () -> server.getAttributes(broker, new String[] {"TotalMessageCount", "Slave"}).toString());
    check("a total", RuntimeMBeanException.class, () -> server.getAttribute(broker, "TotalMessageCount"));
    check("a change names the cause", true, () -> {
      try {
        return invoke(broker, "addQueue", "refused");
      } catch (RuntimeMBeanException e) {
        return e.getMessage().contains("master");
      }
    });
  }

  private void queries() throws Exception {
    Set<ObjectName> names = new TreeSet<>(server.queryNames(null, null));
    check("queryNames", true, () -> names.contains(broker) && names.contains(new ObjectName(ManagementFactory.MEMORY_MXBEAN_NAME)));
    check("queryMBeans", names, () -> new TreeSet<>(server.queryMBeans(null, null).stream().map(ObjectInstance::getObjectName).toList()));
    check("queryMBeans without a match", Set.of(), () -> server.queryMBeans(new ObjectName("missing:type=*"), null));
    check("getDomains", Set.of("java.lang", "org.apache.activemq"), () -> Set.of(server.getDomains()));
    check("health", TabularData.class, () -> invoke(below("service=Health"), "health"));
    check("a missing attribute", AttributeNotFoundException.class, () -> server.getAttribute(broker, "Missing"));
    for (ObjectName missing : new ObjectName[] {below("service=Missing"), new ObjectName("missing:type=Missing")}) {
      check("isRegistered", false, () -> server.isRegistered(missing));
      check("getMBeanInfo of " + missing, InstanceNotFoundException.class, () -> server.getMBeanInfo(missing));
      check("getAttribute of " + missing, InstanceNotFoundException.class, () -> server.getAttribute(missing, "Name"));
    }
  }

  /** Reads every attribute of every MBean, as JConsole's MBeans tab does. A slave lacks the broker's totals. */
  private void allAttributes(boolean master) throws Exception {
    for (ObjectName name : server.queryNames(null, null)) {
      MBeanAttributeInfo[] all = server.getMBeanInfo(name).getAttributes();
      String[] names = Arrays.stream(all).map(MBeanAttributeInfo::getName).toArray(String[]::new);
      boolean complete = master || !name.equals(broker);
      check("all attributes of " + name, complete, () -> server.getAttributes(name, names).size() == all.length);
      for (MBeanAttributeInfo info : complete ? all : new MBeanAttributeInfo[0]) {
        check(name + " " + info.getName(), true, () -> {
          Object value = server.getAttribute(name, info.getName());
          boolean primitive = info.getType().matches("[a-z]+");
          return info.isReadable() && (primitive ? value != null : value == null || Class.forName(info.getType()).isInstance(value));
        });
      }
    }
  }

  /** Connects as JConsole does, and reads what its tabs show. */
  private static void jconsole(String url) throws Exception {
    ProxyClient client = ProxyClient.getProxyClient(url, "admin", "admin");
    Method connect = ProxyClient.class.getDeclaredMethod("connect", boolean.class);
    connect.setAccessible(true);
    connect.invoke(client, false);
    check("JConsole is connected", "CONNECTED", () -> client.getConnectionState().name());
    RuntimeMXBean runtime = client.getRuntimeMXBean();
    check("VmName", "Go", runtime::getVmName);
    read(runtime, "getVmVendor getVmVersion getName getUptime getInputArguments getClassPath getLibraryPath isBootClassPathSupported");
    read(client.getMemoryMXBean(), "getHeapMemoryUsage getNonHeapMemoryUsage getObjectPendingFinalizationCount");
    read(client.getThreadMXBean(), "getThreadCount getPeakThreadCount getDaemonThreadCount getTotalStartedThreadCount getAllThreadIds");
    read(client.getClassLoadingMXBean(), "getLoadedClassCount getTotalLoadedClassCount getUnloadedClassCount isVerbose");
    read(client.getOperatingSystemMXBean(), "getName getVersion getArch getAvailableProcessors");
    read(client.getSunOperatingSystemMXBean(), "getProcessCpuTime getCommittedVirtualMemorySize getTotalMemorySize getFreeMemorySize"
        + " getTotalPhysicalMemorySize getFreePhysicalMemorySize getTotalSwapSpaceSize getFreeSwapSpaceSize");
    check("collectors", 1, () -> client.getGarbageCollectorMXBeans().size());
    for (GarbageCollectorMXBean collector : client.getGarbageCollectorMXBeans()) {
      read(collector, "getName getCollectionCount getCollectionTime");
    }
    check("pools", 1, () -> client.getMemoryPoolProxies().size());
    for (MemoryPoolProxy pool : client.getMemoryPoolProxies()) {
      check("the pool's usage", true, () -> pool.getStat().getUsage().getUsed() > 0);
    }
    client.getMemoryMXBean().gc();
    client.disconnect();
  }

  private static void read(Object proxy, String getters) {
    for (String getter : getters.split(" ")) {
      check(getter, true, () -> proxy.getClass().getMethod(getter).invoke(proxy) != null);
    }
  }
}
