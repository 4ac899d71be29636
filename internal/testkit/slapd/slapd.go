// Package slapd runs an OpenLDAP server for tests.
package slapd

import (
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/ca"
	"github.com/quorate/quorate/internal/testkit/proc"
)

// A Server is an LDAP server for the suffix dc=x. The user cn=root,dc=x with the password "secret"
// can read and modify all entries. Other users can only bind.
type Server struct {
	Address string // host:port
	dir     string
	process *exec.Cmd
}

// serverPEM is the key and certificate that all servers share, because a process loads its trusted
// certificates only once.
var (
	once      sync.Once
	serverPEM []byte
)

// New starts a server with the given LDIF entries and makes this process trust its certificate. It
// skips the test if slapd is not installed. Each setting is a line of slapd.conf for the database.
func New(t *testing.T, entries string, settings ...string) *Server {
	t.Helper()
	for _, name := range []string{"slapd", "slapadd"} {
		if _, err := os.Stat("/usr/sbin/" + name); err != nil {
			t.Skipf("%v (make deps installs it)", err)
		}
	}
	s := &Server{dir: t.TempDir()}
	once.Do(func() {
		serverPEM = (*ca.Pair)(nil).Issue(t, "slapd", func(c *x509.Certificate) { c.IsCA, c.BasicConstraintsValid = true, true }).PEM(t)
	})
	ca.File(t, s.dir, "own.pem", serverPEM)
	t.Setenv("SSL_CERT_FILE", filepath.Join(s.dir, "own.pem"))
	ca.File(t, s.dir, "slapd.conf", fmt.Appendf(nil, `include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/inetorgperson.schema
modulepath /usr/lib/ldap
moduleload back_mdb
pidfile %[1]s/pid
TLSCertificateFile %[1]s/own.pem
TLSCertificateKeyFile %[1]s/own.pem
referral ldap://elsewhere.invalid
database mdb
suffix dc=x
rootdn cn=root,dc=x
rootpw secret
directory %[1]s
%[2]s
access to attrs=userPassword by anonymous auth by * none
access to * by dn.exact=cn=root,dc=x read by * none
`, s.dir, strings.Join(settings, "\n")))
	ldif := ca.File(t, s.dir, "entries.ldif", []byte(entries))
	if out, err := exec.Command("/usr/sbin/slapadd", "-f", s.dir+"/slapd.conf", "-l", ldif).CombinedOutput(); err != nil {
		t.Fatalf("slapadd: %v\n%s", err, out)
	}
	ports, err := proc.Ports(1)
	if err != nil {
		t.Fatal(err)
	}
	s.Address = fmt.Sprintf("127.0.0.1:%d", ports[0])
	s.Start(t)
	t.Cleanup(s.Stop)
	return s
}

// Start starts the server again after Stop and waits until it accepts connections.
func (s *Server) Start(t *testing.T) {
	t.Helper()
	s.process = exec.Command("/usr/sbin/slapd", "-f", s.dir+"/slapd.conf", "-h", "ldap://"+s.Address, "-d", "0")
	if err := s.process.Start(); err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(2 * time.Minute); ; {
		c, err := net.Dial("tcp", s.Address)
		if err == nil {
			c.Close()
			return
		}
		if time.Now().After(end) {
			t.Fatal("slapd did not start within two minutes")
		}
	}
}

// Stop kills the server.
func (s *Server) Stop() {
	_ = s.process.Process.Kill()
	_ = s.process.Wait()
}
