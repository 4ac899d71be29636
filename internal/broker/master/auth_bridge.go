package master

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/security/access"
)

// mayBridge checks that the user may act for the clients of another broker.
func (a *authorizer) mayBridge() error { return a.mayActAs("a bridge", access.BridgeQueue) }

// mayMigrate checks that the user may store and take messages for other users.
func (a *authorizer) mayMigrate() error { return a.mayActAs("a migration", access.MigrationQueue) }

func (a *authorizer) mayActAs(role, queue string) error {
	err := a.may(access.Write, asQueue(queue))
	if broker.KindOf(err) != broker.KindSecurity {
		return err
	}
	return broker.ActiveMQError(broker.KindSecurity, "User %s is not authorized to act as %s, which needs write on: queue://%s, from an entry that names this queue", a.Info().User, role, queue)
}

// mayConnectAsClaimed checks a client that claims to be another broker, or that has the connection id of a migration. All
// other code can therefore trust these claims.
func (a *authorizer) mayConnectAsClaimed() (err error) {
	if a.Info().Via != "" {
		err = a.mayBridge()
	}
	if err == nil && a.Migrates() {
		err = a.mayMigrate()
	}
	return err
}

// mayNameTemp checks that the user may choose the name of a temporary destination. An OpenWire client begins the name
// with its connection id. Any other name is that of a remote client, whose replies the creator would receive.
func (a *authorizer) mayNameTemp(name string) error {
	if !strings.HasPrefix(a.Info().Protocol, "openwire") || strings.HasPrefix(name, a.Info().ID+":") {
		return nil
	}
	return a.mayBridge()
}

// ownerKey returns the broker.OwnerKey of the connection's user, or 0 without a login. As in mayReplace, a guest differs
// from the authenticated user of the same name.
func (a *authorizer) ownerKey() int64 {
	p := a.Principal.Load()
	if p == nil {
		return 0
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%t %s", p.User.Proven(), p.User.User))
	return int64(binary.BigEndian.Uint64(sum[:]))
}

// mayUnpark reports whether the user may continue a parked mirror with its messages. A bridge must have the user of the bridge that
// made the mirror. A client must have the user of the original's owner, which only that bridge can have stated.
func (a *authorizer) mayUnpark(o *ownership) bool {
	if a.Info().Via != "" {
		return a.mayReplace(o.conn.Load().auth())
	}
	origin := o.origin.Load()
	return origin != nil && origin.owner != 0 && origin.owner == a.ownerKey()
}
