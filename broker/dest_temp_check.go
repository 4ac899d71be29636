package broker

import (
	"strings"

	"github.com/quorate/quorate/message"
)

// CheckTemp returns an error of KindInvalidDestination if d is a temporary destination that does not
// exist. Shortly after a failover it waits for the owner to create the destination again, as Send does.
func (c *Conn) CheckTemp(d message.Destination) error {
	if !d.Kind.IsTemp() || d.Composite() {
		return nil
	}
	// Do not wait for a name that the broker generated, because such a name is never created again.
	// OpenWire clients generate similar names, but theirs contain further colons.
	if rest, ours := strings.CutPrefix(d.Name, "ID:"+c.r.cfg.Name+"-"); !ours || strings.Contains(rest, ":") {
		c.r.awaitTemp(c.ctx, d)
	}
	if c.r.registry.missingTemp(d) != nil {
		return errorf(KindInvalidDestination, "produce", "%s does not exist", d)
	}
	return nil
}
