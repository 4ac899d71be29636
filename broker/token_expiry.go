package broker

import (
	"context"
	"time"
)

// endWithToken closes the connection when the token of its login expires.
func (c *Conn) endWithToken() {
	p := c.pass.Load()
	if p == nil {
		return
	}
	at, _ := p.user.Expiry()
	if at.IsZero() {
		return
	}
	timer := time.AfterFunc(time.Until(at), func() {
		user := c.pass.Load().user // a reload may have changed closeOnExpiry
		if _, closes := user.Expiry(); !closes || c.ended.Load() {
			return
		}
		c.r.cfg.Logger.Info("Connection closed: its token has expired", "user", user.User, "remote", c.info.Remote)
		c.fail(errorf(KindSecurity, "", "The token of user %s has expired.", user.User))
	})
	context.AfterFunc(c.ctx, func() { timer.Stop() })
}
