// Package permissions tests that every path to an operation checks the current permissions of its user.
// The tests run one broker in this process, with all protocols and the console.
package permissions

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/console/web"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/protocol/amqp"
	"github.com/quorate/quorate/internal/protocol/mqtt"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/protocol/stomp"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/station"
)

const (
	patience   = 2 * time.Minute
	password   = "secret"
	management = "ActiveMQ.Scheduler.Management"
	allGroups  = "public,shop,admins" // "admins" is only a console role
)

// A fixture is a broker on which the permissions of the user ann are tested. The group "shop" has
// all permissions for the destinations below "shop". The group "public" may use the other
// destinations that the operations need.
type fixture struct {
	*station.Station
	t       *testing.T
	guard   atomic.Pointer[access.Guard]
	bridged *master.Broker // the broker whose bridge fetches messages, or nil
	answer  string         // the body of the console's last response

	userIDs       bool // see master.Config.UserIDs
	virtualTopics bool // MQTT subscriptions use the queues of virtual topics
}

func queue(name string) message.Destination {
	return message.Destination{Kind: message.Queue, Name: name}
}

func topic(name string) message.Destination {
	return message.Destination{Kind: message.Topic, Name: name}
}

func newFixture(t *testing.T, groupsOfAnn string, options ...func(*master.Config)) *fixture {
	f := &fixture{t: t}
	f.guard.Store(guardWith(groupsOfAnn))
	cfg := master.Config{Access: f.guard.Load, UserIDs: true, Bin: master.Bin{Keep: time.Hour}}
	// MQTT clients can send only to topics, and the bridge forwards only queues. A composite topic
	// and a composite queue therefore forward to the same queue, which a test can browse.
	for from, to := range map[string]string{"shop.orders": "shop.received", "public.new": "shop.created", "public.replies": "public.answers"} {
		for _, d := range []message.Destination{queue(from), topic(from)} {
			cfg.Virtual.Composites = append(cfg.Virtual.Composites, policy.Composite{Destination: d, ForwardOnly: true, Forward: []policy.Forward{{Destination: queue(to)}}})
		}
	}
	for _, option := range options {
		option(&cfg)
	}
	f.userIDs = cfg.UserIDs
	f.Station = station.New(t, cfg)
	for _, name := range []string{"shop.received", "public.answers"} {
		f.must(f.Broker.Create(t.Context(), queue(name)))
	}
	return f
}

// guardWith returns a guard in which the user ann has the given groups. If groupsOfAnn is empty,
// the user does not exist.
func guardWith(groupsOfAnn string) *access.Guard {
	users := access.NewUsers()
	users.Add("root", password, allGroups+",root")
	if groupsOfAnn != "" {
		users.Add("ann", password, groupsOfAnn)
	}
	p := new(access.Permissions)
	for _, kind := range []access.Kind{access.Queue, access.Topic} {
		for pattern, group := range map[string]string{"shop.>": "shop", "public.>": "public", "ActiveMQ.>": "public", access.BridgeQueue: "public", ">": "root"} {
			p.Entries = append(p.Entries, access.Entry{Kind: kind, Pattern: pattern, Read: []string{group}, Write: []string{group}, Admin: []string{group}})
		}
	}
	return &access.Guard{Login: users, Permissions: p}
}

func (f *fixture) setGroupsOfAnn(groups string) {
	f.guard.Store(guardWith(groups))
	f.Broker.AccessChanged()
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) context() context.Context {
	ctx, cancel := context.WithTimeout(f.t.Context(), patience)
	f.t.Cleanup(cancel)
	return ctx
}

// await polls a condition for which the broker has no signal.
func (f *fixture) await(label string, holds func() bool) {
	f.t.Helper()
	tick, ctx := time.NewTicker(time.Millisecond), f.context()
	defer tick.Stop()
	for !holds() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			f.t.Fatalf("waiting for %s: %v", label, ctx.Err())
		}
	}
}

// post sends a persistent message with the broker's privileges.
func (f *fixture) post(m message.Message) {
	f.t.Helper()
	m.Persistent, m.Format, m.Body = true, message.Text, []byte("text")
	_, err := f.Broker.Post(master.WithUser(f.context(), "ann"), &m)
	f.must(err)
}

// messages returns the content of a queue after all earlier log entries have been applied.
func (f *fixture) messages(name string) (all []*message.Message) {
	f.t.Helper()
	f.post(message.Message{Destination: queue("public.barrier")})
	if _, exists := f.Broker.Destination(queue(name)); !exists {
		return nil
	}
	for q := (master.Question{}); ; { // a page has a time limit
		page, err := f.Broker.Browse(f.context(), name, q)
		f.must(err)
		for _, seen := range page.Messages {
			all = append(all, seen.Message)
		}
		if q.After = page.Next; q.After == "" {
			return all
		}
	}
}

func (f *fixture) jobs() []master.Job {
	f.t.Helper()
	jobs, err := f.Broker.Jobs(store.JobPos{}, 10)
	f.must(err)
	return jobs
}

// listen opens a port for a protocol, and returns its address. Server errors are ignored because
// the client observes them.
func (f *fixture) listen(protocol string) string {
	return f.Serve(func(ctx context.Context, conn net.Conn) {
		switch protocol {
		case "stomp":
			_ = stomp.Serve(ctx, conn, f.Broker, stomp.Options{UserIDs: f.userIDs})
		case "openwire":
			_ = openwire.Serve(ctx, conn, f.Broker, openwire.Options{UserIDs: f.userIDs})
		case "amqp":
			_ = amqp.Serve(ctx, conn, f.Broker, amqp.Options{UserIDs: f.userIDs})
		case "mqtt":
			_ = mqtt.Serve(ctx, conn, f.Broker, mqtt.Options{UserIDs: f.userIDs, VirtualTopics: f.virtualTopics})
		}
	})
}

// A requester sends an HTTP request as "user" or "user:password", and returns the status.
type requester func(user, method, path, json string) int

// console starts the web console. The console's own realm has the users "monitor" (role user),
// "operator", and an "ann" who is distinct from the broker's user.
func (f *fixture) console() requester {
	users := access.NewUsers()
	users.Add("monitor", password, "user")
	users.Add("operator", password, "user,operator")
	users.Add("ann", "realm", "user")
	realm := &access.Guard{Login: users}
	server := web.New(web.Config{Model: f.Model, Scheme: "http", Logger: slog.New(slog.DiscardHandler), Guard: f.guard.Load, Realm: func() *access.Guard { return realm }})
	var running sync.WaitGroup
	running.Go(func() { server.Run(f.t.Context()) })
	f.t.Cleanup(running.Wait)
	address := f.Serve(func(ctx context.Context, conn net.Conn) { server.Serve(ctx, conn) })
	return func(user, method, path, json string) int {
		f.t.Helper()
		r, err := http.NewRequestWithContext(f.context(), method, "http://"+address+path, strings.NewReader(json))
		f.must(err)
		r.Close = true
		name, other, _ := strings.Cut(user, ":")
		r.SetBasicAuth(name, cmp.Or(other, password))
		r.Header.Set("Content-Type", "application/json")
		answer, err := http.DefaultClient.Do(r)
		f.must(err)
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		f.must(err)
		f.t.Logf("%s %s as %s: %d %.200s", method, path, user, answer.StatusCode, text)
		f.answer = string(text)
		return answer.StatusCode
	}
}
