package node

import (
	"errors"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/audit"
)

// loggedIn records a login attempt in the audit log and the metrics.
func (n *Node) loggedIn(info broker.ConnInfo, refused error) {
	r := audit.Record{Time: n.env.Now().UTC().Truncate(time.Millisecond), User: info.User, Source: info.Remote, What: audit.Login, Protocol: info.Protocol}
	if refused != nil {
		r.What = audit.LoginRefused
	}
	if limit, ok := errors.AsType[*broker.Error](refused); ok { // the credentials were valid on this node
		r.Error = limit.Error()
	}
	n.audit.Write(r)
	n.metrics.recordLogin(info.Protocol, refused != nil)
}

// Changed implements console.Witness.
func (n *Node) Changed(c console.Change) {
	if c.On == "console" && (c.Do == audit.Login || c.Do == audit.LoginRefused) {
		n.metrics.recordLogin(c.On, c.Do != audit.Login)
	}
	r := audit.Record{Time: n.env.Now().UTC().Truncate(time.Millisecond), User: c.User, Source: c.Source, What: c.Do, On: c.On, Result: c.Result}
	if c.Err != nil {
		r.Error = c.Err.Error()
	}
	n.audit.Write(r)
}
