package cli

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/cli/setup"
)

// clusterDirectory is the default directory of init and renew.
const clusterDirectory = "quorate-cluster"

func initCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "init --nodes HOST,HOST,HOST",
		Short: "Write the configuration, certificates and logins of a new cluster",
		Long: `Writes the files of a new cluster with TLS on every port, logins and permissions, and prints the
next steps. Run it once, on any machine. It contacts no node, and never overwrites a file.

  quorate-node/   for every node, where "quorate install" puts the files in place
  client/         for applications: Spring Boot's settings with the password of the user app,
                  and the CA's certificate, also as a trust store for Java
  admin.env       the password of the user admin, and the variables for remote commands
  ca-key.pem      the CA's private key, with which "quorate renew" issues the next certificate

Name the nodes as the clients and the other nodes reach them, because the certificate is valid
only for these names. A port after a name changes the port for replication.

"quorate cluster init" is another command: it lets running nodes go on without a missing one.`,
		Example: `  quorate init --nodes mq1.example.com,mq2.example.com,mq3.example.com
  quorate init --nodes 10.0.1.1,10.0.1.2,10.0.1.3 --name orders --alias mq.example.com`,
		Args: onlyLists,
	}
	nodes := c.Flags().StringArray("nodes", nil, "comma-separated `hosts` of the nodes: three, five, or one for a broker without replication")
	name := c.Flags().String("name", "quorate", "`name` of the broker; brokers that are connected by bridges need different names")
	aliases := c.Flags().StringArray("alias", nil, "further comma-separated `hosts` for the certificate, such as that of a load balancer")
	dir := c.Flags().String("dir", clusterDirectory, "`directory` for the files")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if len(*nodes) == 0 || *dir == "" {
			return usagef("specify the nodes, as in --nodes node1,node2,node3, and a --dir that is not empty if you give one")
		}
		cluster, err := setup.NewCluster(*name, strings.Join(*nodes, ","), strings.Join(*aliases, ","))
		if err != nil {
			return usageError{err}
		}
		_, stop := interruptible(c.Context()) // a signal must not leave half of the files
		defer stop()
		expiry, err := cluster.Write(*dir, time.Now())
		if err != nil {
			return err
		}
		in := func(name string) string { return filepath.Join(*dir, name) }
		result := newCluster{Dir: *dir, Broker: cluster.Name, Nodes: cluster.Hosts, NodeDir: in(setup.NodeDir), AdminFile: in(setup.AdminFile),
			CAFile: in(setup.CAFile), CAKeyFile: in(setup.CAKeyFile), TrustStore: in(setup.TrustStoreFile), SpringFile: in(setup.SpringFile),
			ClientURL: cluster.ClientURL(), Consoles: cluster.ConsoleURLs(), Spring: cluster.SpringSettings(), Expires: expiry}
		if err := present(c, result, result.print); err != nil || !slices.ContainsFunc(cluster.Hosts, isIPv6) {
			return err
		}
		_, err = fmt.Fprintln(c.ErrOrStderr(), "\nwarning: ActiveMQ's Java client cannot use TLS with an IPv6 address. For Java applications, give the nodes names, "+
			"add them with quorate renew --add NAMES, and put them into the URL")
		return err
	}
	return c
}

func isIPv6(host string) bool { return strings.Contains(host, ":") }

// onlyLists refuses arguments, which usually are the rest of a list with spaces.
func onlyLists(_ *cobra.Command, args []string) error {
	if len(args) > 0 {
		return errors.New("unexpected argument " + args[0] + ": write a list of hosts after its flag, with commas and without spaces")
	}
	return nil
}

// A newCluster is the result of init. It has no secret, because output often ends up in a log.
type newCluster struct {
	Dir        string    `json:"dir"`
	Broker     string    `json:"broker"`
	Nodes      []string  `json:"nodes"`
	NodeDir    string    `json:"nodeDir"`
	AdminFile  string    `json:"adminFile"`
	CAFile     string    `json:"caFile"`
	CAKeyFile  string    `json:"caKeyFile"`
	TrustStore string    `json:"trustStore"`
	SpringFile string    `json:"springFile"`
	ClientURL  string    `json:"clientUrl"`
	Consoles   []string  `json:"consoles"`
	Spring     []string  `json:"spring"`
	Expires    time.Time `json:"expires"` // the end of the nodes' certificate
}

func (n *newCluster) print(out io.Writer) error {
	var copies []string
	for _, host := range n.Nodes {
		if isIPv6(host) {
			host = "[" + host + "]"
		}
		copies = append(copies, "scp -r "+shellPath(n.NodeDir)+" "+setup.Quote(host+":"))
	}
	subject := fmt.Sprintf("a cluster of %d nodes", len(n.Nodes))
	if len(n.Nodes) == 1 {
		subject = "a single node, which has no replica and no failover,"
	}
	_, err := fmt.Fprintf(out, `Wrote the files of %s to %s.

1. Copy the nodes' directory to each machine:
     %s

2. On each machine, install the package or unpack the archive. Then install the files and start the node:
     sudo quorate install ~/%[4]s     # with the package
     bin/quorate install ~/%[4]s      # in the archive

3. Check the cluster from this machine. Until you have run quorate backup DIR, the doctor asks for a backup:
     . %s && quorate doctor

The console is at %s. The password of its user %s is in %s.

A Spring Boot application needs spring-boot-starter-activemq, org.messaginghub:pooled-jms, and these settings:
     %s
They are in %s, together with the password. Start the application with:
     java %s %s -jar application.jar
Other clients use the same hosts and the same login, and trust %s.

Keep %s safe, and off the nodes. The certificate expires on %s, and quorate renew needs that key.
`, subject, n.Dir, strings.Join(copies, "\n     "), setup.NodeDir, shellPath(n.AdminFile), n.Consoles[0], setup.AdminUser, n.AdminFile,
		strings.Join(n.Spring, "\n     "), n.SpringFile, setup.Quote("-Djavax.net.ssl.trustStore="+n.TrustStore), setup.Quote("-Dspring.config.import=file:"+n.SpringFile),
		n.CAFile, n.CAKeyFile, n.Expires.Format(time.DateOnly))
	return err
}

// shellPath quotes a path, and keeps a command from taking it for a flag, a host or a name to search for.
func shellPath(path string) string {
	if !filepath.IsAbs(path) {
		path = "./" + path
	}
	return setup.Quote(path)
}

func renewCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "renew",
		Short: "Issue a new certificate for the nodes of a cluster that init has written",
		Long: `Replaces quorate-node/node.pem in the directory of "quorate init" with a new key and certificate.
The certificate has the same names, and is valid for 820 days. It comes from the same CA, so the
clients need no change. Before you add nodes or a load balancer, add their names with --add.

Afterwards, copy quorate-node to each machine, and run this command there. No node restarts.

  quorate install quorate-node --replace node.pem`,
		Args: onlyLists,
	}
	add := c.Flags().StringArray("add", nil, "further comma-separated `hosts` for the certificate")
	dir := c.Flags().String("dir", clusterDirectory, "`directory` that quorate init has written")
	c.RunE = func(c *cobra.Command, _ []string) error {
		names, err := setup.ParseNames(strings.Join(*add, ","))
		if err != nil {
			return usageError{err}
		}
		cert, err := setup.Renew(*dir, names, time.Now())
		if err != nil {
			return err
		}
		result := struct {
			File    string    `json:"file"`
			Names   []string  `json:"names"`
			Expires time.Time `json:"expires"`
		}{filepath.Join(*dir, setup.NodeDir, setup.CertificateFile), setup.Names(cert), cert.NotAfter}
		return present(c, result, func(out io.Writer) error {
			_, err := fmt.Fprintf(out, "%s is now valid until %s for %s.\nCopy %s to each machine, and run there: quorate install ~/%s --replace %s\n",
				result.File, result.Expires.Format(time.DateOnly), strings.Join(result.Names, ", "), filepath.Dir(result.File), setup.NodeDir, setup.CertificateFile)
			return err
		})
	}
	return c
}
