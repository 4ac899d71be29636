package effects

import (
	"crypto/tls"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/go-ldap/ldap/v3"
	"github.com/go-zookeeper/zk"

	"github.com/quorate/quorate/internal/testkit/slapd"
	"github.com/quorate/quorate/internal/testkit/zookeeper"
)

// directoryEntries are the permissions in the LDAP server.
var directoryEntries = slapd.Permissions(`
	cn=read,cn=q,ou=queue: cn=staff
	cn=write,cn=q,ou=queue: cn=staff
	cn=admin,cn=q,ou=queue: cn=staff
	cn=r,cn=custom,ou=queue: cn=staff
	cn=w,cn=custom,ou=queue: cn=staff
	cn=a,cn=custom,ou=queue: cn=staff
	cn=write,cn=personal,ou=queue: uid=bob,ou=people,dc=x
	cn=admin,cn=personal,ou=queue: uid=bob,ou=people,dc=x
	cn=write,cn=late.$,ou=queue: cn=admins
	cn=admin,cn=late.$,ou=queue: cn=admins
	cn=write,cn=t,ou=topic: cn=staff
	cn=admin,cn=t,ou=topic: cn=staff
	cn=read,ou=temp: cn=admins
	cn=write,ou=temp: cn=admins
	cn=admin,ou=temp: cn=admins`) + `dn: ou=team,ou=groups,dc=x
objectClass: organizationalUnit
ou: team

dn: uid=eve,ou=people,dc=x
objectClass: account
uid: eve
host: evelyn

dn: cn=roles,ou=queue,ou=mq,dc=x
objectClass: applicationProcess
cn: roles

dn: cn=write,cn=roles,ou=queue,ou=mq,dc=x
objectClass: organizationalRole
cn: write
cn: admin
roleOccupant: ou=team,ou=groups,dc=x
roleOccupant: uid=eve,ou=people,dc=x

`

func TestWithLDAP(t *testing.T) {
	f := newFixtures(t)
	server := slapd.New(t, directoryEntries)
	file := os.Getenv("SSL_CERT_FILE") // the key and the certificate that this process trusts
	pair, err := tls.LoadX509KeyPair(file, file)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}})
	if err != nil {
		t.Fatal(err)
	}
	defer newProxy(listener, server.Address).close()
	f.servers["ldap"], f.servers["ldaps"] = server.Address, listener.Addr().String()
	f.servers["bases"] = `connectionUsername="cn=root,dc=x" queueSearchBase="ou=queue,ou=mq,dc=x" topicSearchBase="ou=topic,ou=mq,dc=x" tempSearchBase="ou=temp,ou=mq,dc=x"`
	runScenarios(t, f, "$ldap")
}

// changeDirectory grants a group write and admin permissions for the queues "late.>" on the LDAP
// server.
func (r *run) changeDirectory(c *call) error {
	conn, err := ldap.DialURL("ldap://" + r.fixtures.servers["ldap"])
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.Bind("cn=root,dc=x", "secret"); err != nil {
		return err
	}
	for _, right := range []string{"write", "admin"} {
		change := ldap.NewModifyRequest("cn="+right+",cn=late.$,ou=queue,ou=mq,dc=x", nil)
		change.Add("member", []string{"cn=" + c.arg(0)})
		if err := conn.Modify(change); err != nil {
			return err
		}
	}
	return nil
}

func TestWithZooKeeper(t *testing.T) {
	f := newFixtures(t)
	ensemble := zookeeper.New(t, zookeeper.Options{Servers: 1, Root: f.root, TickTime: time.Second})
	f.servers["zk"], f.servers["zks"] = ensemble.Connect(), ensemble.SecureAddrs()[0]
	runScenarios(t, f, "$zk")
}

type silent struct{}

func (silent) Printf(string, ...any) {}

// znode waits until the data and the access lists of a znode's children match the step's pattern.
func (r *run) znode(c *call) error {
	conn, _, err := zk.Connect([]string{r.fixtures.servers["zk"]}, 20*time.Second, zk.WithLogger(silent{}))
	if err != nil {
		return err
	}
	defer conn.Close()
	return r.await(c.pattern, func() (text string, err error) {
		children, _, err := conn.Children(c.arg(0))
		for _, child := range children {
			data, _, _ := conn.Get(c.arg(0) + "/" + child) // a child may have gone
			list, _, _ := conn.GetACL(c.arg(0) + "/" + child)
			text += fmt.Sprintln(string(data), list)
		}
		return text, err
	})
}
