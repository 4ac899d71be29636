package access

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
)

// Fingerprint returns a short hash of the user names, groups and permissions, by which nodes compare
// their guards. It leaves out passwords. It also leaves out the permissions from an LDAP server,
// which each node reads at a different time. g may be nil.
func (g *Guard) Fingerprint() string {
	var text []byte
	if g != nil {
		text = fmt.Appendf(text, "authorization=%v directory=%v\n", g.Permissions != nil, g.Directory != nil)
		accounts := g.Login.accounts()
		for _, user := range slices.Sorted(maps.Keys(accounts)) {
			text = fmt.Appendf(text, "%q %q\n", user, slices.Sorted(slices.Values(accounts[user].id.Groups)))
		}
		if g.Directory == nil {
			text = fmt.Appendf(text, "%q", g.Permissions.byPattern()) // fmt sorts the keys
		}
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:6])
}
