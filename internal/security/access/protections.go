package access

import "github.com/quorate/quorate/internal/security/protection"

// Protections returns the protections that g enforces. g may be nil.
func (g *Guard) Protections() (s protection.Set) {
	if g != nil && !g.Open() {
		s = append(s, protection.Logins)
	}
	if g != nil && g.Permissions != nil {
		s = append(s, protection.Permissions)
	}
	return s
}
