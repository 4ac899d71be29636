// Package setup generates the files of a new cluster, renews its certificate, and installs the files on a node.
//
// The files form one directory:
//
//	quorate-node/   for every node: the configuration, the security token, and the certificate with its key
//	client/         for applications: the CA's certificate, a trust store, and Spring Boot's settings
//	admin.env       the administrator's login, as variables for the commands
//	ca-key.pem      the CA's private key, which only Renew needs
package setup

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/quorate/quorate/internal/security/access"
)

// The names of the files, relative to the cluster's directory.
const (
	NodeDir        = "quorate-node"
	AdminFile      = "admin.env"
	CAKeyFile      = "ca-key.pem"
	CAFile         = "client/ca.pem"
	TrustStoreFile = "client/truststore.p12"
	SpringFile     = "client/application.properties"
)

// The names of the files in NodeDir that the commands refer to.
const (
	ConfigFile      = "activemq.xml"
	CertificateFile = "node.pem"
	nodeCAFile      = "ca.pem"
)

// The users of a new cluster.
const (
	AdminUser = "admin"
	AppUser   = "app"
)

// The ports of a new cluster.
const (
	openWirePort = "61617"
	consolePort  = "8161"
)

// A connector is a client port with TLS.
type connector struct{ Name, Scheme, Port string }

var connectors = []connector{{"openwire", "ssl", openWirePort}, {"stomp", "stomp+ssl", "61613"}, {"amqp", "amqp+ssl", "5671"}, {"mqtt", "mqtt+ssl", "8883"}}

// A Cluster describes the cluster to generate.
type Cluster struct {
	Name    string   // the broker's name
	Hosts   []string // the names or addresses of the nodes
	Port    string   // for replication
	Aliases []string // further names for the certificate
}

var brokerName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,49}$`)

// NewCluster validates a broker name, and lists of nodes and aliases as an operator types them.
func NewCluster(name, nodes, aliases string) (*Cluster, error) {
	if !brokerName.MatchString(name) {
		return nil, fmt.Errorf("%q is not a broker name: expected up to 50 letters, digits, dots, hyphens and underscores", name)
	}
	c := &Cluster{Name: name}
	var err error
	if c.Hosts, c.Port, err = parseNodes(nodes); err != nil {
		return nil, err
	}
	c.Aliases, err = ParseNames(aliases)
	return c, err
}

// addresses returns the address of each node at a port, separated by commas.
func (c *Cluster) addresses(prefix, port string) string {
	var all []string
	for _, host := range c.Hosts {
		all = append(all, prefix+net.JoinHostPort(host, port))
	}
	return strings.Join(all, ",")
}

// Peers returns the value of the attribute peers.
func (c *Cluster) Peers() string { return c.addresses("", c.Port) }

// ClientURL returns the URL for OpenWire clients.
func (c *Cluster) ClientURL() string {
	return "failover:(" + c.addresses("ssl://", openWirePort) + ")"
}

// ConsoleURLs returns the URL of each node's console.
func (c *Cluster) ConsoleURLs() []string {
	return strings.Split(c.addresses("https://", consolePort), ",")
}

// javaTimeouts make ActiveMQ's Java client leave a silent node while it connects. Only soTimeout ends a TLS handshake.
// It must exceed the six seconds of the inactivity check, because older clients take a read timeout for a sign of life,
// and all clients drop the part of a frame that they have read before it.
const javaTimeouts = "?connectionTimeout=2000&soTimeout=7000&wireFormat.maxInactivityDurationInitalDelay=2000"

// javaURL returns the URL for ActiveMQ's Java client. Each address has its own options, because with the prefix "nested."
// the client does not recognize the node that has just failed, and may try it first. A single node needs no timeouts.
func (c *Cluster) javaURL() string {
	if len(c.Hosts) == 1 {
		return c.ClientURL()
	}
	return "failover:(" + strings.ReplaceAll(c.addresses("ssl://", openWirePort), ",", javaTimeouts+",") + javaTimeouts + ")"
}

// SpringSettings returns the lines of SpringFile, except for the password.
func (c *Cluster) SpringSettings() []string {
	return []string{"spring.activemq.broker-url=" + c.javaURL(), "spring.activemq.user=" + AppUser,
		"spring.activemq.pool.enabled=true", "spring.jms.listener.session.transacted=true"}
}

type login struct{ User, Password, Hash string }

func newLogin(user string) (l login, err error) {
	l = login{User: user, Password: rand.Text()}
	l.Hash, err = access.Hash(l.Password, access.StandardCost)
	return l, err
}

// A file is the content of a file to write.
type file struct {
	name string
	mode fs.FileMode
	data []byte
}

// The modes of the files with and without a secret.
const (
	secret fs.FileMode = 0o600
	public fs.FileMode = 0o644
)

// Write generates the cluster's secrets, and writes its files to dir. It returns the expiry of the nodes' certificate.
// If one of the files exists or cannot be written, dir stays as it was.
func (c *Cluster) Write(dir string, now time.Time) (expiry time.Time, err error) {
	files, expiry, err := c.generate(dir, now)
	if err != nil {
		return expiry, err
	}
	for _, f := range files {
		path := filepath.Join(dir, f.name)
		if _, err := os.Lstat(path); err == nil {
			return expiry, fmt.Errorf("%s already exists, and is never overwritten: choose another directory with --dir", path)
		}
	}
	w := writer{uid: -1, gid: -1}
	for _, f := range files {
		path := filepath.Join(dir, f.name)
		if err = w.makeDirectory(filepath.Dir(path)); err == nil {
			err = w.create(path, f.data, f.mode)
		}
		if err != nil {
			return expiry, errors.Join(err, w.undo())
		}
	}
	return expiry, nil
}

func (c *Cluster) generate(dir string, now time.Time) (files []file, expiry time.Time, err error) {
	ca, err := newAuthority(c.Name, now)
	if err != nil {
		return nil, expiry, err
	}
	node, err := ca.issue(c.Name, slices.Concat(c.Hosts, c.Aliases, localNames), now)
	if err != nil {
		return nil, expiry, err
	}
	// The store has no secret. It has no password either, so Java accepts any password for it.
	trustStore, storeErr := pkcs12.Passwordless.EncodeTrustStoreEntries([]pkcs12.TrustStoreEntry{{Cert: ca.cert, FriendlyName: c.Name}}, "")
	admin, adminErr := newLogin(AdminUser)
	app, appErr := newLogin(AppUser)
	caFile, pathErr := filepath.Abs(filepath.Join(dir, CAFile))
	if err := errors.Join(storeErr, adminErr, appErr, pathErr); err != nil {
		return nil, expiry, err
	}
	values, err := c.placeholders(admin, app, caFile)
	if err != nil {
		return nil, expiry, err
	}
	files = []file{
		{CAKeyFile, secret, ca.keyPEM},
		{AdminFile, secret, nil},
		{CAFile, public, ca.certPEM()},
		{TrustStoreFile, public, trustStore},
		{SpringFile, secret, nil},
		{NodeDir + "/" + nodeCAFile, public, ca.certPEM()},
		{NodeDir + "/" + CertificateFile, secret, slices.Concat(node.keyPEM, node.certPEM())},
		{NodeDir + "/credentials.properties", secret, nil},
		{NodeDir + "/console-tls.xml", public, nil},
		{NodeDir + "/" + ConfigFile, secret, nil}, // last, because a node cannot start without it
	}
	for i := range files {
		if f := &files[i]; f.data == nil {
			if f.data, err = values.fill(filepath.Base(f.name)); err != nil {
				return nil, expiry, err
			}
		}
	}
	return files, node.cert.NotAfter, nil
}

var plainWord = regexp.MustCompile(`^[A-Za-z0-9_./:,=@+-]+$`)

// Quote returns text as one word of the shell.
func Quote(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
