package node

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// Web pages from other origins may connect only if a login requires a secret, such as a password,
// that the page itself must supply.
func TestDefaultOrigins(t *testing.T) {
	guests := access.Modules{{Flag: access.Sufficient, Check: access.Guest{}}}
	plain, secure := config.Connector{}, config.Connector{TLS: &sslcontext.Terms{Want: true}}
	for name, c := range map[string]struct {
		login     access.Login
		connector config.Connector
		all       bool
	}{
		"passwords":            {access.NewUsers(), plain, true},
		"passwords with TLS":   {access.NewUsers(), secure, true},
		"guests":               {guests, plain, false},
		"certificates":         {access.Certified{}, secure, false},
		"dual with TLS":        {access.Dual{}, secure, false},
		"dual without TLS":     {access.Dual{}, plain, true},
		"dual, guests, no TLS": {access.Dual{Plain: guests}, plain, false},
	} {
		n := &Node{}
		n.guard.Store(&access.Guard{Login: c.login})
		if all := slices.Contains(n.websocketOptions(c.connector).Origins, "*"); all != c.all {
			t.Errorf("%s: all origins are allowed: %v, want %v", name, all, c.all)
		}
	}
}
