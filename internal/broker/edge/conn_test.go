package edge_test

import (
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/issuer"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestAbandonedLoginIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		k.a.LoseRequests()
		gone := make(chan struct{})
		refused := startBlocking(func(done func(error)) {
			_, err := dial(t, k.a, broker.ConnInfo{ClientID: "id", Steal: true, Gone: gone})
			done(err)
		})
		close(gone)
		wantKind(t, await(t, refused), broker.KindNotMaster)
		c := k.connect(k.b, "id")
		k.Crash()
		eventually(t, k.a.CheckEmpty)
		c.alive()
	})
}

func TestLoginAbandonedAtTheGateReplacesNoConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		k.Broker.BeginHandover(t.Context(), master.HandoverOptions{})
		k.resumeAfterHandover(t)
		login := func(e *solo.Edge, gone chan struct{}) outcome {
			return startBlocking(func(done func(error)) {
				_, err := dial(t, e, broker.ConnInfo{ClientID: "id", Steal: true, Gone: gone})
				done(err)
			})
		}
		gone := make(chan struct{})
		abandoned, next := login(k.a, gone), login(k.b, nil)
		close(gone)
		wantKind(t, await(t, abandoned), broker.KindNotMaster)
		k.Hold(false, false)
		k.OpenGate()
		check(t, await(t, next))
		synctest.Wait()
		if n := k.Broker.Usage().Accepted; n != 1 {
			t.Errorf("the master has accepted %d logins, want 1", n)
		}
	})
}

func TestReservationEndsWithALostEdge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cfg master.Config
		cfg.Limits.Quotas = &limits.Quotas{UserSubscriptions: limits.PerUser{Default: 2}}
		k := newCluster(t, cfg)
		lost, err := dial(t, k.a, ann)
		check(t, err)
		_, err = lost.ReserveSubscriptions(func() int { return 2 })
		check(t, err)
		k.a.Detach()
		synctest.Wait()
		next, err := dial(t, k.b, ann)
		check(t, err)
		next.consume("q")
		next.consume("q")
	})
}

func TestCallbackMayWaitForTheMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newCluster(t, master.Config{})
		c, returned, began := k.connect(k.a, ""), newOutcome(), time.Now()
		c.After(func(error) {
			returned <- c.Send(broker.Producer{}, volatile(topic("t"), "the first send waits"), nil, nil)
			c.Delete(q, nil)
			c.Conn.Close()
			returned <- nil
		})
		check(t, await(t, returned))
		check(t, await(t, returned))
		if waited := time.Since(began); waited >= time.Second {
			t.Fatalf("the callback has blocked the edge for %v", waited)
		}
	})
}

func TestNothingOvertakesASlowChangeOfState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := make(chan struct{})
		k := newCluster(t, master.Config{Observe: func(e master.Event) {
			if e.Kind == master.ProducerAdded {
				<-slow
			}
		}})
		c := k.connect(k.a, "")
		c.AddProducer("p", q)
		later := start(c.After)
		time.AfterFunc(time.Second, func() {
			if len(later) > 0 {
				t.Error("a later request was executed first")
			}
			close(slow)
		})
		<-slow
		check(t, await(t, later))
	})
}

// guardFor returns a guard with the user ann in the given groups, or without her if there are none.
func guardFor(groups string) *access.Guard {
	users := access.NewUsers()
	if groups != "" {
		users.Add("ann", "pw", groups)
	}
	entry := access.Entry{Kind: access.Queue, Pattern: "q", Read: []string{"r"}, Write: []string{"w"}, Admin: []string{"r", "w"}}
	return &access.Guard{Login: users, Permissions: &access.Permissions{Entries: []access.Entry{entry}}}
}

var ann = broker.ConnInfo{User: "ann", Password: "pw"}

func TestPermissionsThroughAnEdge(t *testing.T) {
	type change func(k *cluster, set func(groups string))
	reload := func(k *cluster, groups string, set func(string)) {
		set(groups)
		k.Broker.AccessChanged()
	}
	for name, c := range map[string]struct {
		change change
		closes bool
	}{
		"the user is removed":       {func(k *cluster, set func(string)) { reload(k, "", set) }, true},
		"the edge removes the user": {func(k *cluster, set func(string)) { set(""); k.a.AccessChanged() }, true},
		"reading is revoked":        {func(k *cluster, set func(string)) { reload(k, "w", set) }, true},
		"writing is revoked":        {func(k *cluster, set func(string)) { reload(k, "r", set) }, false},
		"removed after a resume":    {func(k *cluster, set func(string)) { k.Crash(); reload(k, "", set) }, true},
		"revoked after a resume":    {func(k *cluster, set func(string)) { k.Transfer(); reload(k, "w", set) }, true},
		"unknown at the new master": {func(k *cluster, set func(string)) { set(""); k.Crash() }, true},
		"no reader at a new master": {func(k *cluster, set func(string)) { set("w"); k.Transfer() }, true},
		"no writer at a new master": {func(k *cluster, set func(string)) { set("r"); k.Crash() }, false},
	} {
		simulate(t, name, func(t *testing.T) {
			var guard atomic.Pointer[access.Guard]
			set := func(groups string) { guard.Store(guardFor(groups)) }
			set("r,w")
			k := newCluster(t, master.Config{Access: guard.Load})
			_, err := dial(t, k.a, broker.ConnInfo{User: "ann", Password: "wrong"})
			wantKind(t, err, broker.KindSecurity)
			user, err := dial(t, k.a, ann)
			check(t, err)
			wantKind(t, await(t, user.post(stored(queue("other"), "m"), nil)), broker.KindSecurity)
			user.consume("q")
			user.expectOnly(q)
			tx := user.begin()
			user.send(tx, stored(q, "sent before the change"))
			if c.change(k, set); c.closes {
				await(t, user.closed)
				user.Conn.Close()
				eventually(t, k.Broker.CheckEmpty)
			} else {
				wantKind(t, await(t, user.post(stored(q, "m"), nil)), broker.KindSecurity)
				if finish(t, tx.Commit) == nil {
					t.Error("the transaction was committed")
				}
			}
			if n := k.pending("q"); n != 0 {
				t.Errorf("the queue has %d messages", n)
			}
		})
	}
}

func TestMasterRefusesAnEdgeWithoutLogins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		guard := guardFor("r,w")
		var cfg master.Config
		cfg.Access = func() *access.Guard { return guard }
		n := solo.Start(t, cfg)
		e := n.AddEdge("open")
		e.Detach()
		e.Replace(master.Config{})
		near, far := net.Pipe()
		go n.Broker.ServeEdge(far, e.Name)
		if err := e.Edge.Attach(t.Context(), near, func() { t.Error("the edge was admitted") }); !errors.Is(err, relaywire.ErrNeedsLogins) {
			t.Errorf("got %v, want %v", err, relaywire.ErrNeedsLogins)
		}
		_, err := dial(t, e, broker.ConnInfo{Trusted: true})
		wantKind(t, err, broker.KindNotMaster)
		eventually(t, func() error { return errors.Join(e.CheckEmpty(), n.Broker.CheckEmpty()) })
	})
}

func TestTokenExpiresAfterAResume(t *testing.T) {
	i := issuer.New(t) // its listener would stop the simulated clock
	synctest.Test(t, func(t *testing.T) {
		realms, err := access.ParseRealms([]byte(`a { org.apache.activemq.jaas.OAuth2LoginModule required issuer="` + i.URL + `" audience="*" jwksFile="keys.json"; };`))
		check(t, err)
		chain, _, err := realms[0].Build(access.Reading{
			Expand:  func(text string) (string, error) { return text, nil },
			Decrypt: func(_, value string) (string, error) { return value, nil },
			Read:    func(string) ([]byte, error) { return []byte(i.KeySet()), nil },
			Trust:   func(*tls.Config) error { return nil },
		})
		check(t, err)
		guard := &access.Guard{Login: chain}
		k := newCluster(t, master.Config{Access: func() *access.Guard { return guard }})
		lasting, err := dial(t, k.a, broker.ConnInfo{Password: i.Token("ann", nil)})
		check(t, err)
		expiring, err := dial(t, k.a, broker.ConnInfo{Password: i.Token("bob", issuer.Claims{"exp": time.Now().Unix() + 5})})
		check(t, err)
		early, err := k.a.LogIn(broker.ConnInfo{Password: i.Token("bob", issuer.Claims{"exp": time.Now().Unix() + 5})})
		check(t, err)
		k.Crash()
		if err := await(t, expiring.closed); !errors.Is(err, broker.ErrTokenExpired) {
			t.Fatalf("the connection was closed with %v", err)
		}
		if _, err := dial(t, k.a, broker.ConnInfo{Login: early}); !errors.Is(err, broker.ErrTokenExpired) {
			t.Errorf("a connection after the expiry of its login: %v", err)
		}
		lasting.send(nil, stored(q, "m"))
	})
}

func TestLoginIsReportedWithItsFinalOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var admitted []bool
		var atMaster atomic.Pointer[access.Guard]
		atEdge := guardFor("r")
		atMaster.Store(atEdge)
		report := func(_ broker.ConnInfo, refused error) { admitted = append(admitted, refused == nil) }
		n := solo.Start(t, master.Config{Access: atMaster.Load, LoggedIn: report})
		e := n.AddEdge("a")
		e.Detach()
		e.Replace(master.Config{Access: func() *access.Guard { return atEdge }, LoggedIn: report})
		await(t, e.Attach())
		info := ann
		info.ClientID = "taken"
		_, err := dial(t, e, info)
		check(t, err)
		_, err = dial(t, n.Broker, info)
		wantKind(t, err, broker.KindInvalidClientID)
		atMaster.Store(guardFor(""))
		_, err = dial(t, e, ann)
		wantKind(t, err, broker.KindSecurity)
		if want := []bool{true, false, false}; !slices.Equal(admitted, want) {
			t.Errorf("reported as admitted: %v, want %v", admitted, want)
		}
	})
}

func TestSubscriptionsResumeAboveMaxDestinations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := withPolicy(func(p *policy.Policy) { p.MaxDestinations = 2 })
		k := newCluster(t, cfg)
		c := k.connect(k.a, "c")
		c.subscribe(broker.Spec{Destination: topic("a,b"), Prefetch: 1})
		k.EndTerm()
		cfg.Policies.Default.Policy.MaxDestinations = 1
		k.BeginTerm()
		k.OpenGate()
		c.send(nil, stored(topic("b"), "1"))
		c.expect("1")
	})
}

func TestChangeOfMasterCreatesNoAwaitedTopic(t *testing.T) {
	for name, change := range map[string]func(*cluster){"failover": (*cluster).Crash, "transfer": (*cluster).Transfer} {
		simulate(t, name, func(t *testing.T) {
			guard, removed := guardFor("r,w"), topic("removed")
			guard.Permissions.Entries = []access.Entry{{Kind: access.Topic, Pattern: removed.Name, Read: []string{"r"}, Write: []string{"w"}}}
			k := newCluster(t, master.Config{Access: func() *access.Guard { return guard }})
			c, err := dial(t, k.a, ann)
			check(t, err)
			c.subscribe(broker.Spec{Destination: removed, Resumed: true})
			change(k)
			wantKind(t, await(t, c.post(volatile(removed, "refused"), nil)), broker.KindSecurity)
			operator, err := dial(t, k.Broker, broker.ConnInfo{Trusted: true})
			check(t, err)
			operator.send(nil, volatile(removed, "creates the topic"))
			c.expect("creates the topic")
			c.alive()
		})
	}
}
