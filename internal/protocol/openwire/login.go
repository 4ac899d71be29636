package openwire

import (
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// loginRefused is ActiveMQ's error text for a wrong user name or password. It does not reveal which
// was wrong.
const loginRefused = "User name or password is invalid."

// connect handles a ConnectionInfo: it authenticates the client and connects it to the broker.
func (c *connection) connect(info *wire.ConnectionInfo) error {
	c.identifyFirst(c.bridge != "" || !info.Manageable)
	if info.ConnectionID == nil || info.ConnectionID.Value == "" {
		return invalid("ConnectionInfo has no connection id")
	}
	if strings.HasPrefix(info.ConnectionID.Value, "VIRTUAL-") { // see publicID
		return invalid("connection ids that begin with VIRTUAL- are reserved for the consumers of virtual destinations")
	}
	if strings.HasPrefix(info.ConnectionID.Value, aliasPrefix) {
		return invalid("connection ids that begin with %s are reserved for redelivered messages", aliasPrefix)
	}
	if c.bc != nil {
		return c.repeatLogin(info)
	}
	user, err := c.login(info)
	if err != nil {
		c.opt.Logger.Warn("OpenWire login refused", "remote", c.remote, "user", info.UserName, "error", err)
		return &exception{class: "java.lang.SecurityException", text: loginRefused, fatal: true}
	}
	c.mu.Lock() // a late response to the previous login reads c.id
	c.id, c.clientID, c.digest = *info.ConnectionID, info.ClientID, loginDigest(info)
	c.mu.Unlock()
	c.failover, c.reconnected = info.FaultTolerant || info.FailoverReconnect, info.FailoverReconnect
	if c.reconnected {
		c.xaReplay.start()
	}
	// Clients remember the highest broker sequence that they have received, even across
	// connections. The base is the login time in nanoseconds, so that the sequences of two
	// connections do not overlap even if one node's clock is slightly behind.
	c.base = c.opt.Now().UnixNano()
	bc, err := c.broker.Connect(broker.ConnInfo{
		ID: c.id.Value, Protocol: "openwire+" + strconv.Itoa(int(c.agreed.Version)), ClientID: c.clientID, User: user, Password: info.Password, TLS: sslcontext.StateOf(c.conn),
		DuplexName: c.duplexName, DuplexURL: c.duplexURL, Cluster: c.remoteCluster, Relays: c.remoteRelays, MessageTTL: c.remoteTTL,
		Remote: c.remote, Via: c.remoteBrokerPath, Steal: c.opt.Steal, Gone: c.Over, Resumes: c.failover, MaxConsumers: c.opt.MaxConsumers, MaxProducers: c.opt.MaxProducers,
	}, c)
	if err != nil {
		return fatal(err)
	}
	c.queues.main.conn = bc
	c.mu.Lock()
	c.SetBudget(bc.Budget())
	c.Watch(bc)
	c.bc = bc
	c.mu.Unlock()
	c.sender = bc.Sender()
	if c.opt.UserIDs {
		c.user = bc.UserID()
	}
	limits := wire.Default()
	limits.Frame, limits.Excess = c.opt.MaxFrame, true
	c.reader.SetLimits(limits)
	c.OnDismiss(c.dismiss)
	if e, ok := c.conn.(interface{ Established() }); ok {
		e.Established()
	}
	if info.Manageable {
		c.identify(c.bridge != "")
		c.opt.Cluster.join(c)
	}
	c.logBridgeConnected()
	c.sendDurables(1) // ActiveMQ and quorate migrate expect one list
	return nil
}

func (c *connection) login(info *wire.ConnectionInfo) (string, error) {
	if c.opt.Login == nil {
		return info.UserName, nil
	}
	return c.opt.Login(info.UserName, info.Password, c.remote)
}
