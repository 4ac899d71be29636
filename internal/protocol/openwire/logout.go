package openwire

import (
	"crypto/sha256"
	"fmt"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// One socket may carry several logins in a row. ActiveMQ's resource adapter sends a RemoveInfo when
// a connection returns to its pool, and a new ConnectionInfo for the next user.

// loginDigest identifies a login without keeping its password.
func loginDigest(info *wire.ConnectionInfo) [sha256.Size]byte {
	return sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", info.ConnectionID.Value, info.ClientID, info.UserName, info.Password))
}

// repeatLogin accepts a ConnectionInfo that repeats the current login, as the failover transport may.
func (c *connection) repeatLogin(info *wire.ConnectionInfo) error {
	if loginDigest(info) != c.digest {
		return fatal(invalid("received a ConnectionInfo for another login, but connection %.200s is still open: send its RemoveInfo first", c.id.Value))
	}
	return nil
}

// handledAfterLogout answers the commands that arrive between a logout and the next login. The
// reading goroutine calls it for each command. It returns true if the command needs no further
// handling.
func (c *connection) handledAfterLogout(d wire.Data) bool {
	if c.loggedOut == nil {
		if r, ok := d.(*wire.RemoveInfo); ok && c.bc != nil {
			if _, ok := r.ObjectID.(*wire.ConnectionID); ok {
				c.loggedOut = make(chan struct{})
				c.reader.SetLimits(wire.Login())
			}
		}
		return false
	}
	command, ok := d.(wire.Command)
	switch d.(type) {
	case *wire.ConnectionInfo:
		return !c.resetLogin()
	case *wire.KeepAliveInfo, *wire.ShutdownInfo:
		return false
	}
	if !ok {
		return false
	}
	var err error
	_, removal := d.(*wire.RemoveInfo)
	_, send := d.(*wire.Message)
	r := c.expect(command)
	if send || r.response && !removal {
		err = &exception{class: "java.lang.IllegalStateException", text: fmt.Sprintf("received %v after the connection was removed: send a ConnectionInfo first", d.Type())}
	}
	c.answer(r, err)
	return true
}

// resetLogin waits until the previous login has ended, and discards its state. It reports false if the
// socket was closed meanwhile.
//
// seenMessages, aliases, byPriority and rolledBack are kept. They describe the client's duplicate
// detection and message order, which belong to the client's connection object and outlast a login.
func (c *connection) resetLogin() bool {
	if c.IsEnding() { // the RemoveInfo may have been ignored
		return false
	}
	select {
	case <-c.loggedOut:
	case <-c.Over:
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.Writes() { // the writer reads the login fields
		c.Room.Wait()
	}
	if c.Broken || c.Ending {
		return false
	}
	c.bc, c.loggedOut, c.user = nil, nil, ""
	c.queues = sessionQueues{}
	c.queues.init()
	c.xaReplay.reset()
	c.leaks = leaks{}
	c.abandoned.reset()
	c.newest.Store(0)
	clear(c.mu.producers)
	clear(c.mu.emptyTxs)
	return true
}

// shutDown handles a ShutdownInfo. The Java client's failover transport ignores the end of the socket from then on, and
// repeats a failed write of another thread forever, under the lock that its close needs. That client therefore closes the
// socket first, which it does without waiting for the broker.
func (c *connection) shutDown() {
	if c.bc != nil {
		c.bc.SignOff()
	}
	if c.Turns.Blocked() {
		return // readFailed closes the connection after the queued commands
	}
	if socket, ok := c.conn.(interface{ Linger() }); ok && c.failover && c.out.outgoing.java {
		socket.Linger()
	}
	c.End(nil)
}
