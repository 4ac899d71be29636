package access

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/security/protection"
)

func TestProtections(t *testing.T) {
	closed, open := new(Users), new(Users)
	open.AllowAnonymous("anonymous", "anonymous")
	for want, g := range map[string]*Guard{
		"nothing":                nil,
		"logins":                 {Login: closed},
		"permissions":            {Login: open, Permissions: new(Permissions)},
		"logins and permissions": AskingDirectory(closed, nil),
	} {
		if got := g.Protections(); got.String() != want || !slices.Equal(protection.Parse(want), got) {
			t.Errorf("got %q, want %q, which is parsed as %q", got, want, protection.Parse(want))
		}
	}
}
