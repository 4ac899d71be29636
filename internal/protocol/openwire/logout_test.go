package openwire

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// serveTwoUsers starts a node with the users boss and guest. Only boss may use the queue
// "salaries". Each user's password equals the user's name.
func serveTwoUsers(t *testing.T) (*master.Broker, string) {
	users := access.NewUsers()
	users.Add("boss", "boss", "bosses")
	users.Add("guest", "guest", "guests")
	entry := func(queue, group string) access.Entry {
		return access.Entry{Kind: access.Queue, Pattern: queue, Read: []string{group}, Write: []string{group}, Admin: []string{group}}
	}
	g := &access.Guard{Login: users, Permissions: &access.Permissions{Entries: []access.Entry{entry("salaries", "bosses"), entry("open", "*")}}}
	n, address := serve(t, master.Config{Access: func() *access.Guard { return g }, UserIDs: true}, Options{UserIDs: true})
	return n.Broker, address
}

func credentials(user, password, client string) func(*wire.ConnectionInfo) {
	return func(info *wire.ConnectionInfo) { info.UserName, info.Password, info.ClientID = user, password, client }
}

func (p *peer) connectionInfo(user, password, client string) *wire.ConnectionInfo {
	return &wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: p.id}, UserName: user, Password: password, ClientID: client}
}

func (p *peer) removeInfo() *wire.RemoveInfo {
	return &wire.RemoveInfo{ObjectID: &wire.ConnectionID{Value: p.id}}
}

// TestSecondLogin checks that a user who logs in on a socket after a logout inherits nothing from
// the previous user.
func TestSecondLogin(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		b, address := serveTwoUsers(t)
		p := login(t, address, "c", credentials("boss", "boss", "first"))
		p.send("salaries", "secret")
		p.consume("salaries", 1, 10)
		p.receive("secret")
		p.mustSucceed(&wire.DestinationInfo{ConnectionID: &wire.ConnectionID{Value: p.id}, Destination: &wire.Destination{Kind: wire.TypeTempQueue, Name: "c:1"}})
		tx := &wire.LocalTransactionID{ConnectionID: wire.ConnectionID{Value: p.id}, Value: 1}
		uncommitted := p.message("salaries", "uncommitted")
		uncommitted.TransactionID = tx
		p.mustSucceed(uncommitted)

		p.mustSucceed(p.removeInfo())
		if b.HasClient("first") || len(b.Consumers()) > 0 {
			t.Errorf("the client id or a consumer remains: %+v", b.Consumers())
		}
		for _, d := range b.Destinations() {
			if d.Destination.Kind.IsTemp() {
				t.Errorf("%s remains", d.Destination)
			}
		}
		if e := p.mustFail(p.message("salaries", "between")); !strings.Contains(e.Message, "after the connection was removed") {
			t.Errorf("a message between two logins: %+v", e)
		}

		p.mustSucceed(p.connectionInfo("guest", "guest", "second"))
		if e := p.mustFail(p.message("salaries", "forbidden")); !strings.Contains(e.Message, "guest is not authorized") {
			t.Errorf("a message of the second user: %+v", e)
		}
		p.request(&wire.TransactionInfo{TransactionID: tx, Step: wire.CommitOnePhase})
		p.send("open", "hello")
		p.consume("open", 1, 10) // the same consumer id as before
		if user := p.receive("hello")[0].Message.UserID; user != "guest" || !b.HasClient("second") {
			t.Errorf("JMSXUserID %q, client id registered: %t", user, b.HasClient("second"))
		}

		boss := login(t, address, "d", credentials("boss", "boss", "first"))
		boss.send("salaries", "last")
		boss.consume("salaries", 1, 10)
		boss.next() // "secret"; its redelivery count does not matter here
		boss.receive("last")
	})
}

// TestSecondLoginIsChecked checks that a second ConnectionInfo succeeds only if it repeats the
// current login, or if it follows a logout (RemoveInfo) and has valid credentials.
func TestSecondLoginIsChecked(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serveTwoUsers(t)
		for name, c := range map[string]struct {
			logout                 bool
			user, password, client string
		}{
			"wrong password":   {true, "guest", "wrong", "a"},
			"another user":     {false, "guest", "guest", "another user"},
			"another password": {false, "boss", "wrong", "another password"},
			"another client":   {false, "boss", "boss", "b"},
		} {
			p := login(t, address, name, credentials("boss", "boss", name))
			p.mustSucceed(p.connectionInfo("boss", "boss", name))
			if c.logout {
				p.mustSucceed(p.removeInfo())
			}
			p.mustFail(p.connectionInfo(c.user, c.password, c.client))
			if d, err := p.read(); err == nil {
				t.Errorf("%s: the socket stays open, and carries %+v", name, d)
			}
		}
	})
}

// TestPipelinedLogins checks that a client may log in repeatedly on one socket without waiting for
// the responses.
func TestPipelinedLogins(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serveTwoUsers(t)
		p := login(t, address, "c", credentials("boss", "boss", "c"))
		for range 20 {
			p.write(&wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: p.id, SessionID: 1, Value: 1}, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "open"}, PrefetchSize: 10})
			p.write(p.message("open", "x"))
			p.write(p.removeInfo())
			p.write(p.connectionInfo("guest", "guest", "c"))
		}
		if e := p.mustFail(p.message("salaries", "forbidden")); !strings.Contains(e.Message, "guest is not authorized") {
			t.Errorf("a message of the last user: %+v", e)
		}
	})
}

// TestSecondLoginHasNoReplayedBranches checks that an XA branch that one login has replayed does
// not make the broker ignore the acknowledgements of the next login. See confirmsOutsideBranch.
func TestSecondLoginHasNoReplayedBranches(t *testing.T) {
	near, far := net.Pipe()
	defer near.Close()
	defer far.Close()
	c := newConnection(near, nil, Options{})
	c.xaReplay.left = time.Hour
	c.xaReplay.note(&wire.TransactionInfo{TransactionID: &wire.XATransactionID{GlobalTransactionID: "g"}, Step: wire.Begin})
	if !c.xaReplay.hasReplayed() {
		t.Fatal("the first login has no replayed branch")
	}
	c.loggedOut = make(chan struct{})
	close(c.loggedOut)
	if !c.resetLogin() || c.xaReplay.hasReplayed() {
		t.Error("resetLogin failed, or kept the replayed branch")
	}
}

func TestLogoutWaitsForABlockedSendOfAClosedSession(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		settings := policy.Default()
		settings.QueueMessages = 1
		timeout := master.Limits{SendTimeout: 10 * time.Second} // by default, an asynchronous send is never refused
		_, address := serve(t, master.Config{Limits: timeout, Policies: policy.Set{Default: &policy.Entry{Policy: settings}}}, Options{})
		p := login(t, address, "c")
		p.write(p.message("q", "1"), p.message("q", "2"), &wire.RemoveInfo{ObjectID: &wire.SessionID{ConnectionID: "c", Value: 1}})
		if got := p.request(&wire.RemoveInfo{ObjectID: &wire.ConnectionID{Value: "c"}}); got.Type() != wire.TypeConnectionError {
			t.Errorf("received %v, want the refusal of the second message", got.Type())
		}
	})
}

// A lingeringConn records a call of Linger.
type lingeringConn struct {
	net.Conn
	lingers bool
}

func (c *lingeringConn) Linger() { c.lingers = true }

// Only the Java client with a failover URL closes its socket first. Its client ID is free at once all the same.
func TestShutdownLeavesTheSocketToAFailoverClient(t *testing.T) {
	for name, c := range map[string]struct {
		options           wire.Options
		failover, lingers bool
	}{
		"Java with failover": {javaOptions, true, true},
		"Java":               {javaOptions, false, false},
		".NET with failover": {dotNetOptions, true, false},
	} {
		solo.Run(t, name, func(t *testing.T) {
			n, lingered := solo.Start(t, master.Config{}), make(chan bool, 2)
			address := n.Serve(func(ctx context.Context, conn net.Conn) {
				socket := &lingeringConn{Conn: conn}
				_ = Serve(ctx, socket, n.Clients(), Options{}) // the client observes any error
				lingered <- socket.lingers
			})
			loginWith(t, address, "c", c.options, func(i *wire.ConnectionInfo) { i.FaultTolerant = c.failover }).write(&wire.ShutdownInfo{})
			if got := <-lingered; got != c.lingers {
				t.Errorf("the socket lingers: %v, want %v", got, c.lingers)
			}
			login(t, address, "d", func(i *wire.ConnectionInfo) { i.ClientID = "c" })
		})
	}
}
