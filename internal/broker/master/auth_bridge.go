package master

import (
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

// mayBridge checks that the user may act for the clients of another broker.
func (c *localConn) mayBridge() error {
	err := c.may(access.Write, message.Destination{Kind: message.Queue, Name: access.BridgeQueue})
	if broker.KindOf(err) != broker.KindSecurity {
		return err
	}
	return broker.ActiveMQError(broker.KindSecurity, "User %s is not authorized to act as a bridge, which needs write on: queue://%s", c.Info().User, access.BridgeQueue)
}

// mayConnectAsBridge is mayBridge if the client claims to be another broker.
func (c *localConn) mayConnectAsBridge() error {
	if c.Info().Via == "" {
		return nil
	}
	return c.mayBridge()
}

// mayNameTemp checks that the user may choose the name of a temporary destination. An OpenWire client begins the name
// with its connection id. Any other name is that of a remote client, whose replies the creator would receive.
func (c *localConn) mayNameTemp(name string) error {
	if !strings.HasPrefix(c.Info().Protocol, "openwire") || strings.HasPrefix(name, c.Info().ID+":") {
		return nil
	}
	return c.mayBridge()
}
