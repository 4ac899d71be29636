package web

import (
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/security/access"
)

// principal returns the permissions at the broker that limit the role of a login. It returns nil if the user is not
// one of the broker's, or if the broker has no permissions.
func (k *cachedLogin) principal() *broker.Principal {
	if !k.user.OfBroker || k.identity == nil || k.guard.Permissions == nil {
		return nil
	}
	id, guard := k.identity, k.guard
	if strings.HasPrefix(k.user.Record, ofRealm) {
		if id = guard.Resume(k.identity.Record()); id == nil {
			id, guard = access.Removed(k.identity.Record()), guard.WithoutPermissions()
		}
	}
	return &broker.Principal{Guard: guard, User: id, Final: true}
}

// PrincipalOf returns the current model.User.Principal of the user who has scheduled a message. record is that of MaySend.
func PrincipalOf(cfg Config, record string) *broker.Principal {
	user, _, _ := strings.Cut(record, "\n")
	k, _ := (&Server{cfg: cfg.withDefaults()}).recordedLogin(user) // MaySend refuses an unknown user
	return k.principal()
}

// A LimitedUser is a user of the broker whose permissions do not cover all that the console role allows.
type LimitedUser struct {
	Name  string
	Role  model.Role
	Lacks access.Right // on some queue or topic
}

// LimitedUsers returns the users whose roles are limited by the permissions of guard. realm may be nil.
func LimitedUsers(guard, realm *access.Guard) (all []LimitedUser) {
	roles := groupRoles
	if realm != nil && guard.SharesUsersWith(realm) {
		roles = realmRoles
	}
	for _, id := range guard.Users(slices.Sorted(maps.Keys(roles))...) {
		role, needs := roleOf(id, roles).Role, []access.Right{access.Read, access.Write, access.Delete}
		if role == model.Monitor {
			needs = needs[:1]
		}
		lacks := slices.IndexFunc(needs, func(r access.Right) bool { return !guard.AllowsEverywhere(id, r) })
		if role != model.Nobody && id.Proven() && lacks >= 0 {
			all = append(all, LimitedUser{Name: id.User, Role: role, Lacks: needs[lacks]})
		}
	}
	return all
}
