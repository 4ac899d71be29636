package node

import (
	"bytes"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/slapd"
)

const directoryFile = `<broker><plugins>
  <simpleAuthenticationPlugin><users><authenticationUser username="ann" password="%s" groups="staff"/></users></simpleAuthenticationPlugin>
  <authorizationPlugin><map><cachedLDAPAuthorizationMap connectionURL="ldap://%s" connectionUsername="cn=root,dc=x" connectionPassword="secret"
    queueSearchBase="ou=%s,ou=mq,dc=x" topicSearchBase="ou=topic,ou=mq,dc=x" tempSearchBase="ou=temp,ou=mq,dc=x"/></map></authorizationPlugin>
</plugins></broker>`

// All operations are denied until the LDAP permissions are loaded. During an LDAP outage the cached
// permissions remain in effect, even if the logins change.
func TestLDAPPermissions(t *testing.T) {
	s := slapd.New(t, slapd.Permissions("cn=read,cn=a,ou=queue: cn=staff\ncn=read,cn=b,ou=topic: cn=staff"))
	file := func(password, base string) string { return fmt.Sprintf(directoryFile, password, s.Address, base) }
	w := watch(t, map[string]string{"activemq.xml": file("a", "queue")})
	var log bytes.Buffer
	w.n.log, w.n.ldapQueried = slog.New(slog.NewTextHandler(&log, nil)), make(chan struct{})
	w.ldap.n, w.ldap.ctx = w.n, t.Context()
	now := time.Unix(0, 0)
	reads := func(password string) bool {
		g := w.n.guard.Load()
		id, err := g.Enter(access.Attempt{User: "ann", Password: password})
		return err == nil && g.Check(id, access.Read, access.Destination{Kind: access.Queue, Name: "a"}) == nil
	}
	s.Stop()
	if pollLDAP(w, now); reads("a") {
		t.Error("reading is allowed before the permissions are loaded")
	}
	s.Start(t)
	if pollLDAP(w, now.Add(time.Second)); reads("a") {
		t.Error("the LDAP server was queried before the retry interval had passed")
	}
	if pollLDAP(w, now.Add(ldapRetryInterval)); !reads("a") {
		t.Fatalf("ann lacks the read permission from LDAP: %s", &log)
	}
	s.Stop()
	if pollLDAP(w, now.Add(time.Hour)); !reads("a") {
		t.Error("an outage dropped the cached permissions")
	}
	w.write("activemq.xml", file("new", "queue"))
	w.poll()
	if w.poll(); reads("a") || !reads("new") {
		t.Error("an outage delayed a new password or dropped the cached permissions")
	}
	w.write("activemq.xml", file("newer", "topic"))
	w.poll()
	if w.poll(); !reads("new") {
		t.Error("a new search base was applied without a successful query")
	}
	s.Start(t)
	if w.poll(); reads("newer") || reads("new") {
		t.Error("the permissions of the new search base were not applied")
	}
	if strings.Contains(log.String(), "secret") {
		t.Errorf("the log contains a password: %s", &log)
	}
}

func TestMisspeltBaseOpensNoTemporaryDestination(t *testing.T) {
	s := slapd.New(t, slapd.Permissions("cn=read,cn=a,ou=queue: cn=staff\ncn=read,ou=temp: cn=others"))
	file := fmt.Sprintf(directoryFile, "a", s.Address, "queue")
	w := watch(t, map[string]string{"activemq.xml": file})
	w.n.ldapQueried, w.ldap.n, w.ldap.ctx = make(chan struct{}), w.n, t.Context()
	pollLDAP(w, time.Unix(0, 0))
	before := w.n.guard.Load().Directory
	w.write("activemq.xml", strings.Replace(file, "ou=temp,", "ou=tmp,", 1))
	for _, step := range []func(){func() { w.poll(); w.poll() }, func() { pollLDAP(w, time.Unix(3600, 0)) }} {
		step()
		g := w.n.guard.Load()
		id, err := g.Enter(access.Attempt{User: "ann", Password: "a"})
		if err != nil || g.Directory.Same(before) {
			t.Fatalf("the new base is not in use, or error %v", err)
		}
		if g.Check(id, access.Read, access.Destination{Kind: access.TempQueue, Name: "x"}) == nil {
			t.Fatal("every user may read temporary queues")
		}
	}
}

func TestNewBaseWithdrawsTemporaryPermissionsWithoutRefresh(t *testing.T) {
	s := slapd.New(t, slapd.Permissions("cn=read,cn=a,ou=queue: cn=staff\ncn=read,ou=temp: cn=staff"))
	file := strings.Replace(fmt.Sprintf(directoryFile, "a", s.Address, "queue"), "tempSearchBase", `refreshDisabled="true" tempSearchBase`, 1)
	w := watch(t, map[string]string{"activemq.xml": file})
	w.n.ldapQueried, w.ldap.n, w.ldap.ctx = make(chan struct{}), w.n, t.Context()
	pollLDAP(w, time.Unix(0, 0))
	w.write("activemq.xml", strings.Replace(file, "ou=temp,", "ou=tmp,", 1))
	w.poll()
	w.poll()
	s.Stop()
	pollLDAP(w, time.Unix(3600, 0))
	s.Start(t)
	pollLDAP(w, time.Unix(7200, 0))
	g := w.n.guard.Load()
	id, err := g.Enter(access.Attempt{User: "ann", Password: "a"})
	if err != nil || g.Check(id, access.Read, access.Destination{Kind: access.TempQueue, Name: "x"}) == nil {
		t.Errorf("the entries of the previous base still apply, or error %v", err)
	}
	if w.ldap.due(time.Unix(10800, 0)) != nil {
		t.Error("the queries continue")
	}
}

// When the configuration switches from file permissions back to LDAP, the file permissions must not
// be reused as cached LDAP permissions, even if the LDAP server is down.
func TestFilePermissionsAreNotCachedAsLDAP(t *testing.T) {
	away, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer away.Close()
	go func() {
		for {
			c, err := away.Accept()
			if err != nil {
				return
			}
			c.Close()
		}
	}()
	ofDirectory := fmt.Sprintf(directoryFile, "a", away.Addr(), "queue")
	w := watch(t, map[string]string{"activemq.xml": ofDirectory})
	w.ldap = ldapPoller{n: w.n, ctx: t.Context(), source: w.n.guard.Load().Directory} // as after a successful query
	w.write("activemq.xml", `<broker><plugins>
		<simpleAuthenticationPlugin><users><authenticationUser username="ann" password="a" groups="staff"/></users></simpleAuthenticationPlugin>
		<authorizationPlugin><map><authorizationMap><authorizationEntries><authorizationEntry queue=">" read="staff"/></authorizationEntries></authorizationMap></map></authorizationPlugin>
	</plugins></broker>`)
	w.poll()
	if w.poll(); w.n.guard.Load().Directory != nil {
		t.Fatal("the file permissions were not applied")
	}
	w.write("activemq.xml", ofDirectory)
	w.poll()
	if w.poll(); w.n.guard.Load().Directory != nil {
		t.Error("the file permissions were reused as LDAP permissions")
	}
}

// pollLDAP queries the LDAP server if a query is due, and applies the result.
func pollLDAP(w *watchedNode, now time.Time) {
	if g := w.ldap.due(now); g != nil {
		w.ldap.apply(now, w.ldap.query(g))
	}
}

func TestNodeWithoutPermissionsPassesLeadershipOn(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 3, World{}, nil)
	master, successor := all[0], all[1]
	master.expectElections(2)
	successor.guard.Store(access.AskingDirectory(&access.Users{}, &access.DirectoryMap{}))
	successor.ldapQueriedOnce.Do(func() { close(successor.ldapQueried) })
	dialSTOMP(master).send("/queue/a", "kept")
	expectTransfer(t, master.Transfer(t.Context(), successor.name))
	expectQueue([]*testNode{master, all[2]}, "/queue/a", "kept")
}

func TestMasterWithoutPermissionsIsNotReady(t *testing.T) {
	t.Parallel()
	n := runPeers(t, 3, World{}, nil)[0]
	n.guard.Store(access.AskingDirectory(&access.Users{}, &access.DirectoryMap{}))
	if st := n.Status(); st.Ready || st.Reason != errNoPermissions.Error() {
		t.Errorf("ready is %v: %s", st.Ready, st.Reason)
	}
}

// A server can begin to withhold entries while the visible permissions stay the same.
func TestNewLDAPWarningIsLoggedOnce(t *testing.T) {
	w := watch(t, map[string]string{"activemq.xml": fmt.Sprintf(directoryFile, "a", "localhost", "queue")})
	var log bytes.Buffer
	w.n.log, w.n.ldapQueried = slog.New(slog.NewTextHandler(&log, nil)), make(chan struct{})
	w.ldap.n, w.ldap.ctx = w.n, t.Context()
	g := w.n.guard.Load()
	for _, skipped := range [][]string{nil, {"withheld"}, {"withheld"}} {
		w.ldap.apply(time.Unix(0, 0), ldapResult{base: g, guard: g, skipped: skipped})
	}
	if n := strings.Count(log.String(), "withheld"); n != 1 {
		t.Errorf("the warning was logged %d times: %s", n, &log)
	}
}
