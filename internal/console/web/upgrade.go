package web

import "github.com/quorate/quorate/internal/security/access"

// This file serves a cluster that still has nodes of release 0.4. Delete it together with Config.Mixed.

// recordOf04 returns the model.User.Record with which a master of release 0.4 accepts the forwarded requests of the
// generated login. That release knows only the user whose stock password the generated one replaces.
func recordOf04(guard, realm *access.Guard) string {
	if guard == nil && realm == nil {
		return ""
	}
	for _, id := range realm.StockUsers() {
		if id.User == GeneratedUser {
			return ofRealm + realm.Login.Find(id.User).Record()
		}
	}
	return ofGenerated
}
