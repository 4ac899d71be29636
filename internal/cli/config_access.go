package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/console/web"
	"github.com/quorate/quorate/internal/security/access"
)

// accessNotes names the users and settings for which the permissions apply where ActiveMQ does not check them. The notes are
// no warnings, because limiting users is the purpose of permissions.
func accessNotes(cfg *config.Config) []string {
	if cfg.Access == nil || cfg.Access.Permissions == nil {
		return nil
	}
	if cfg.Access.Directory != nil {
		return []string{"the permissions in LDAP were not checked: they limit the console roles of the broker's users, a bridge's user needs write on queue://" +
			access.BridgeQueue + ", and using the durable subscription or MQTT session of another user needs admin on its topics"}
	}
	return slices.Concat(consoleNotes(cfg), subscriberNotes(cfg.Access), bridgeNotes(cfg))
}

func consoleNotes(cfg *config.Config) (notes []string) {
	if len(cfg.Console.Ports) == 0 {
		return nil
	}
	for _, u := range web.LimitedUsers(cfg.Access, cfg.Console.Users) {
		loss := ""
		if u.Role == model.Admin && u.Lacks == access.Read {
			loss = ", and cannot make backups or supply a standby site"
		}
		notes = append(notes, fmt.Sprintf("%s has the console role %s only for the destinations that the permissions grant%s: for the whole broker, grant %s on the queue \">\" and the topic \">\"",
			u.Name, u.Role, loss, u.Lacks))
	}
	return notes
}

// subscriberNotes names the readers of each topic entry who cannot use the subscriptions of its other readers.
func subscriberNotes(g *access.Guard) (notes []string) {
	users := g.Users(g.Permissions.Groups()...)
	entries := slices.Clone(g.Permissions.Entries)
	if e := g.Permissions.Default; e != nil {
		entries = append(entries, access.Entry{Kind: access.Topic, Pattern: ">", At: e.At})
	}
	for _, e := range entries {
		if e.Kind != access.Topic || strings.HasPrefix(e.Pattern, broker.AdvisoryPrefix) {
			continue
		}
		topics := access.Destination{Kind: access.Topic, Name: e.Pattern}
		readers := slices.DeleteFunc(slices.Clone(users), func(id *access.Identity) bool { return g.CheckAll(id, access.Read, topics) != nil })
		if names := lacking(g, readers, access.Delete, topics); names != "" {
			notes = append(notes, fmt.Sprintf("%s: %s cannot use another user's durable subscription or MQTT session for %s: that needs admin", e.At, names, topics))
		}
	}
	return notes
}

func bridgeNotes(cfg *config.Config) (notes []string) {
	g, grant := cfg.Access, access.Destination{Kind: access.Queue, Name: access.BridgeQueue}
	for i := range cfg.Networks {
		n := &cfg.Networks[i]
		id := g.Resume(g.RecordOfClaim(n.User))
		if id == nil || g.Check(id, access.Write, grant) != nil {
			notes = append(notes, fmt.Sprintf("the network connector %s cannot start unless its user %s has write on %s, from an entry that names this queue", n.Name, cmp.Or(n.User, "anonymous"), grant))
		}
	}
	if names := lacking(g, g.Users(g.Permissions.Groups()...), access.Write, grant); names != "" {
		notes = append(notes, fmt.Sprintf("another broker's bridge cannot log in as %s: that needs write on %s, from an entry that names this queue", names, grant))
	}
	return notes
}

// lacking lists the users who lack a permission.
func lacking(g *access.Guard, users []*access.Identity, right access.Right, d access.Destination) string {
	var names []string
	for _, id := range users {
		if g.CheckAll(id, right, d) != nil {
			names = append(names, id.User)
		}
	}
	return strings.Join(names, ", ")
}
