package bridge

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/client"
)

// startGuarded starts a broker at which the user app has all permissions, and the user net has them for one name.
func startGuarded(t *testing.T, name, permitted string) *testBroker {
	users, rights := access.NewUsers(), &access.Permissions{}
	for user, pattern := range map[string]string{"app": ">", "net": permitted} {
		users.Add(user, user, user)
		for _, kind := range []access.Kind{access.Queue, access.Topic} {
			group := []string{user}
			rights.Entries = append(rights.Entries, access.Entry{Kind: kind, Pattern: pattern, Read: group, Write: group, Admin: group})
		}
	}
	rights.Entries = append(rights.Entries, access.Entry{Kind: access.Topic, Pattern: advisories + ">", Read: []string{"net"}})
	g := &access.Guard{Login: users, Permissions: rights}
	return startWith(t, broker.Config{Name: name, Access: func() *access.Guard { return g }}, 0)
}

func asNet(t *Terms) { t.User, t.Password, t.RemoteUser, t.RemotePassword = "net", "net", "net", "net" }

func (s *testBroker) app(id string) *client.Client {
	return s.client(func(o *client.Options) { o.Login, o.Passcode, o.ClientID = "app", "app", id })
}

// The bridge's user may read one name at the source. The target also has a consumer of a pattern that covers it.
func TestRefusedPatternLeavesPermittedNames(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ kind, durable string }{{"queue", ""}, {"topic", ""}, {"topic", "d"}} {
		for _, fetched := range []bool{false, true} {
			for _, late := range []bool{false, true} {
				t.Run(fmt.Sprint(c, " fetched ", fetched, " after the refusal ", late), func(t *testing.T) {
					t.Parallel()
					l, prefix := link{startGuarded(t, "source", "shop.orders"), startGuarded(t, "target", ">"), fetched}, "/"+c.kind+"/"
					up := func() {
						l.up(asNet)
						l.source.await("the refusal", func() bool { return strings.Contains(l.owner().network.Bridges()[0].Trouble, "shop.>") })
					}
					l.target.consume(l.target.app("wide"), client.Spec{Destination: prefix + "shop.>", Selector: "x = 1", Durable: c.durable})
					if late {
						up()
					}
					sub := l.target.consume(l.target.app("narrow"), client.Spec{Destination: prefix + "shop.orders", Durable: c.durable})
					if !late {
						up()
					}
					if c.durable != "" {
						l.source.awaitBridgeTopics("shop.orders")
					} else {
						l.source.awaitConsumers(c.kind+"://shop.orders", 1)
					}
					l.source.send(l.source.app(""), prefix+"shop.orders", "m")
					l.target.receive(sub, "m")
				})
			}
		}
	}
}
