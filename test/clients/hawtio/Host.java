import org.apache.catalina.startup.Tomcat;

/** Serves a web application at /hawtio on a free loopback port, and prints that port. The arguments are the WAR file and a directory for Tomcat. */
public class Host {
    public static void main(String[] args) throws Exception {
        var tomcat = new Tomcat();
        tomcat.setBaseDir(args[1]);
        tomcat.setPort(0);
        tomcat.getConnector().setProperty("address", "127.0.0.1");
        tomcat.getHost().setAppBase(args[1]);
        tomcat.setAddDefaultWebXmlToWebapp(false); // it needs the JSP engine
        var context = tomcat.addWebapp("/hawtio", args[0]);
        Tomcat.addDefaultMimeTypeMappings(context);
        Tomcat.addServlet(context, "default", "org.apache.catalina.servlets.DefaultServlet");
        context.addServletMapping("/", "default");
        tomcat.start();
        IO.println("port " + tomcat.getConnector().getLocalPort());
        tomcat.getServer().await();
    }
}
