package master

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/ledger"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

var (
	bridgeToEast = broker.ConnInfo{Via: "[east]", Cluster: "1", MessageTTL: 1}
	bridgeToWest = broker.ConnInfo{Via: "[west]", Cluster: "2", MessageTTL: 1}
)

func subscriptionForEast(scope string) store.Subscription {
	return store.Subscription{Client: "NC_east_inbound_hub", Name: bridgePrefix + "hub_@" + message.BrokerMark("1", "east") + scope + "_t", Topic: "t"}
}

// A fullBridge is a broker whose subscription for the broker east has its limit of three messages.
type fullBridge struct {
	*rig
	sub store.Subscription
}

func newFullBridge(t *testing.T, overflow policy.Overflow, scope string) fullBridge {
	r := newRig(t, func(c *Config) {
		c.Limits.SendTimeout = time.Minute
		c.Policies.Entries = []policy.Entry{{Kind: message.Topic, Pattern: "t", Policy: policyWith(func(p *policy.Policy) { p.QueueMessages, p.Overflow = 3, overflow })}}
	})
	f := fullBridge{r, subscriptionForEast(scope)}
	r.must(r.b.CreateDurable(t.Context(), f.sub))
	r.connect("").sends(topicNamed("t"), 1, 3)
	return f
}

// open opens the subscription like a bridge.
func (f fullBridge) open(info broker.ConnInfo) *client {
	info.ClientID = f.sub.Client
	c := f.connectAs(info)
	c.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: f.sub.Name, Prefetch: 10})
	return c
}

func (f fullBridge) pending() uint64 {
	return f.b.current().registry.recipient(f.sub.Client, f.sub.Name).pending()
}

func forwardedOver(path string) *message.Message {
	return persistent(topicNamed("t"), "forwarded").With(message.BrokerPath, path)
}

func TestSkippedMessageTakesNoSpace(t *testing.T) {
	withTTL := func(ttl int) broker.ConnInfo { return broker.ConnInfo{Via: "[east]", Cluster: "1", MessageTTL: ttl} }
	for name, c := range map[string]struct {
		consumers []broker.ConnInfo // the earlier consumers of the subscription
		scope     string
		from      broker.ConnInfo
		path      string
		skipped   bool
	}{
		"echo":                     {from: bridgeToEast, path: "[west, east]", skipped: true},
		"other path":               {from: bridgeToEast, path: "[west]"},
		"other name":               {from: broker.ConnInfo{Via: "[west]", Cluster: "1"}, path: "[west]"},
		"namesake":                 {from: broker.ConnInfo{Via: "[east]", Cluster: "2"}, path: "[east]"},
		"ActiveMQ":                 {from: broker.ConnInfo{Via: "[east]"}, path: "[east]"},
		"no consumer yet":          {from: bridgeToWest, path: "[west]"},
		"beyond the TTL":           {consumers: []broker.ConnInfo{bridgeToEast}, from: bridgeToWest, path: "[west]", skipped: true},
		"from ActiveMQ":            {consumers: []broker.ConnInfo{bridgeToEast}, from: broker.ConnInfo{Via: "[west]"}, path: "[west]", skipped: true},
		"no path":                  {consumers: []broker.ConnInfo{bridgeToEast}, from: bridgeToWest},
		"no bridge":                {consumers: []broker.ConnInfo{bridgeToEast}, path: "[west]"},
		"raised TTL":               {consumers: []broker.ConnInfo{bridgeToEast, withTTL(2)}, from: bridgeToWest, path: "[west]"},
		"beyond the raised TTL":    {consumers: []broker.ConnInfo{withTTL(2)}, from: bridgeToWest, path: "[north, west]", skipped: true},
		"lowered TTL":              {consumers: []broker.ConnInfo{bridgeToEast}, scope: "_@h2", from: bridgeToWest, path: "[west]"},
		"formerly unlimited":       {consumers: []broker.ConnInfo{bridgeToEast}, scope: "_@h-1", from: bridgeToWest, path: "[west]"},
		"unlimited":                {consumers: []broker.ConnInfo{withTTL(-1)}, from: bridgeToWest, path: "[north, west]"},
		"unknown TTL":              {consumers: []broker.ConnInfo{withTTL(0)}, from: bridgeToWest, path: "[west]"},
		"around a ring":            {consumers: []broker.ConnInfo{withTTL(-1)}, from: bridgeToWest, path: "[east, west]", skipped: true},
		"replaced cluster":         {consumers: []broker.ConnInfo{{Via: "[east]", Cluster: "3"}}, from: bridgeToWest, path: "[east, west]", skipped: true},
		"consumer of another name": {consumers: []broker.ConnInfo{bridgeToWest}, from: bridgeToWest, path: "[west]"},
		"bridge without cluster":   {consumers: []broker.ConnInfo{bridgeToEast, {Via: "[east]"}}, from: bridgeToWest, path: "[west]"},
	} {
		for _, overflow := range []policy.Overflow{policy.Default().Overflow, policy.OverflowDropOldest} {
			for _, stored := range []bool{true, false} {
				simulate(t, fmt.Sprint(name, " ", overflow, " persistent ", stored), func(t *testing.T) {
					f := newFullBridge(t, overflow, c.scope)
					for _, info := range c.consumers {
						f.open(info).c.Close()
						synctest.Wait()
					}
					m := forwardedOver(c.path)
					m.Persistent = stored
					refused := f.connectAs(c.from).c.Send(broker.Producer{Name: "p", Sequence: 1, Forwarded: c.from.Via != ""}, m, nil, f.must) != nil
					synctest.Wait()
					if displaced := f.b.Totals().Count(ledger.QueueFull) > 0; (refused || displaced) == c.skipped {
						t.Errorf("the message is refused: %v, or has displaced another: %v", refused, displaced)
					}
					if n := f.pending(); n != 3 {
						t.Errorf("the subscription has %d messages, want 3", n)
					}
				})
			}
		}
	}
}

func TestNamesakeOfAnOfflineBridgeIsReported(t *testing.T) {
	for name, c := range map[string]struct {
		from broker.ConnInfo
		ttl  int
		want int
	}{
		"namesake":         {broker.ConnInfo{Via: "[us_east]", Cluster: "2"}, 2, 1},
		"beyond the TTL":   {broker.ConnInfo{Via: "[us_east]", Cluster: "2"}, 1, 0},
		"echo":             {broker.ConnInfo{Via: "[us_east]", Cluster: "1"}, 2, 0},
		"part of the name": {broker.ConnInfo{Via: "[east]", Cluster: "2"}, 2, 0},
		"ActiveMQ":         {broker.ConnInfo{Via: "[us_east]"}, 2, 0},
	} {
		simulate(t, name, func(t *testing.T) {
			var log logBuffer
			r, sub := newRig(t, func(c *Config) { c.Logger = log.logger() }), subscriptionForEast("")
			sub.Client = "NC_us_east_inbound_hub"
			fullBridge{r, sub}.open(broker.ConnInfo{Via: "[us_east]", Cluster: "1", MessageTTL: c.ttl}).c.Close()
			synctest.Wait()
			r.must(r.connectAs(c.from).c.Send(broker.Producer{Name: "p", Sequence: 1, Forwarded: true}, forwardedOver(c.from.Via), nil, r.must))
			synctest.Wait()
			if got := log.count("give each broker its own name"); got != c.want {
				t.Errorf("%d warnings, want %d", got, c.want)
			}
		})
	}
}

// The messages in flight exceed the limit many times.
func TestSkippedBurstLeavesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFullBridge(t, policy.OverflowDropOldest, "")
		east, sent := f.connectAs(bridgeToEast), uint64(0)
		send := func() {
			sent++
			f.must(east.c.Send(broker.Producer{Name: "p", Sequence: sent, Forwarded: true}, forwardedOver("[east]"), nil, f.must))
		}
		burst := func() {
			resume := f.log.pause()
			for range 100 {
				send()
			}
			resume()
			synctest.Wait()
		}
		expectOneRecord := func() {
			t.Helper()
			if n := f.b.current().retained.box.pending(); n != 1 {
				t.Errorf("%d records of keys remain, want 1", n)
			}
			if n := f.b.Usage().Stored; n != 3 {
				t.Errorf("the broker reports %d stored messages, want 3", n)
			}
		}
		send()
		burst()
		for range 100 {
			send()
			synctest.Wait()
		}
		expectOneRecord()
		burst()
		f.failover()
		synctest.Wait()
		expectOneRecord()
		f.open(bridgeToEast).expect("1", "2", "3")
	})
}

// A bridge that is disconnected may return with a higher TTL.
func TestUnlimitedSubscriptionKeepsTheMessagesOfAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fullBridge{newRig(t, nil), subscriptionForEast("")}
		east, west := f.open(bridgeToEast), f.connectAs(bridgeToWest)
		for want := range uint64(2) {
			f.must(west.c.Send(broker.Producer{Name: "p", Sequence: want + 1, Forwarded: true}, forwardedOver("[west]"), nil, f.must))
			if synctest.Wait(); f.pending() != want {
				t.Errorf("the subscription has %d messages, want %d", f.pending(), want)
			}
			east.c.Close()
		}
	})
}

func TestBridgeReleasesTheSendsThatItWouldSkip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, sent := newFullBridge(t, policy.Default().Overflow, ""), make(chan error, 1)
		go func() {
			sent <- f.connectAs(bridgeToWest).c.Send(broker.Producer{Name: "p", Sequence: 1, Forwarded: true}, forwardedOver("[west]"), nil, f.must)
		}()
		if synctest.Wait(); len(sent) > 0 {
			t.Fatal("the send has not waited: ", <-sent)
		}
		f.open(bridgeToEast).expect("1", "2", "3")
		if synctest.Wait(); len(sent) == 0 {
			t.Fatal("the send is still blocked")
		}
		f.must(<-sent)
	})
}

// The subscription for east is the only target, so the detection depends on it.
func TestResentEchoIsDropped(t *testing.T) {
	for _, stored := range []bool{false, true} {
		simulate(t, fmt.Sprint("persistent ", stored), func(t *testing.T) {
			f, m := newFullBridge(t, policy.Default().Overflow, ""), forwardedOver("[east]")
			m.Persistent = stored
			for i := range 2 {
				if i > 0 && stored {
					f.failover()
				}
				f.must(f.connectAs(bridgeToEast).c.Send(broker.Producer{Name: "p", Sequence: 1, Forwarded: true}, m, nil, f.must))
				synctest.Wait()
			}
			if n := f.b.Totals().Count(ledger.Duplicate); n != 1 {
				t.Errorf("%d messages are dropped as duplicates, want 1", n)
			}
		})
	}
}
