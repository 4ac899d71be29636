// Package station provides a fake node for testing the handlers on the console port. The node has a
// real broker with an in-memory store, reports a status that the test controls, and records
// management changes.
package station

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A Station is a fake node that implements model.Node.
type Station struct {
	*solo.Node
	Model *model.Model

	MoreConnectors []console.Connector // listed in the status after the default one

	mu struct {
		sync.Mutex
		adjust  func(*console.Status)
		slave   bool
		changes []console.Change
	}
}

// New returns a master that serves until the test ends.
func New(t testing.TB, cfg master.Config) *Station {
	t.Helper()
	s := &Station{Node: solo.Start(t, cfg)}
	s.Model = model.New(s, time.Now)
	s.Model.Budget = s.Broker.Budget()
	return s
}

// Demote makes the node appear as a slave to the console.
func (s *Station) Demote() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.slave = true
}

// Adjust makes f change every later status.
func (s *Station) Adjust(f func(*console.Status)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.adjust = f
}

// Changes returns the management changes that were made or attempted.
func (s *Station) Changes() []console.Change {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.mu.changes)
}

// As wraps a handler so that every request is authenticated as u.
func (s *Station) As(u model.User, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.Model.With(u).Serve(w, r, next)
	})
}

// Send sends a persistent text message to a queue.
func (s *Station) Send(t testing.TB, queue, text string) {
	t.Helper()
	_, err := s.Broker.Post(t.Context(), &message.Message{Destination: message.Destination{Kind: message.Queue, Name: queue}, Format: message.Text, Body: []byte(text),
		Persistent: true, Priority: 4, Timestamp: time.Now().UnixMilli()})
	if err != nil {
		t.Fatal(err)
	}
}

func (s *Station) isSlave() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.slave
}

// Serving implements model.Node.
func (s *Station) Serving() (*master.Broker, error) {
	if s.isSlave() {
		return nil, console.ErrNotMaster
	}
	return s.Broker, nil
}

// Status implements model.Node.
func (s *Station) Status() console.Status {
	st := console.Status{Broker: "localhost", Version: "test", Node: "node1:61619", Role: console.Master, Ready: true, Master: "node1:61619", Replicas: 3, Quorum: 2,
		Started: time.Now().Add(-time.Hour), Term: 3, Position: 17, Committed: 17, Applied: 17, Store: console.Store{Directory: "/data/store", History: &console.MessageHistory{Since: time.Now().Add(-time.Hour), LimitBytes: 1 << 30}},
		Members:    []console.Member{{MemberName: "node1:61619", Role: console.Master, Up: true, Position: 17}, {MemberName: "node2:61619", Address: "node2:61619", Role: console.Slave, Up: true, Position: 16, Lag: 1, Edge: console.EdgeAccepting, Connections: 4}, {MemberName: "node3:61619", SilentFor: 1500}},
		Connectors: []console.Connector{{Name: "openwire", Address: "node1:61616", Open: true, Connections: 1}},
		Bridges:    []console.Bridge{{Connector: "east", URL: "tcp://east:61616", Broker: "east", Connected: true, Forwarded: 7}, {Connector: "east", URL: "tcp://far:61616"}}}
	st.Connectors = append(st.Connectors, s.MoreConnectors...)
	if s.isSlave() {
		st.Node, st.Role, st.Bridges = "node2:61619", console.Slave, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.adjust != nil {
		s.mu.adjust(&st)
	}
	return st
}

// Facts implements model.Node.
func (s *Station) Facts() model.Facts {
	return model.Facts{BrokerID: "ID:node1-1-1-0:1", DataDir: "/data", Replicated: true, ZKAddress: "zk1:2181", ZKPath: "/default", ZKSession: 2 * time.Second, Bind: "0.0.0.0:61619", Sync: "quorum_disk",
		Connectors: []model.Connector{{Name: "openwire", URL: "tcp://node1:61616", Protocols: []string{"tcp"}}}, Networks: []config.Network{{Name: "east", User: "net", Password: "secret", Prefetch: 1000}}}
}

// Figures implements model.Node.
func (s *Station) Figures() model.Figures {
	var h replica.Histogram
	h.Add(3 * time.Millisecond)
	end := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	return model.Figures{
		Flushes: h.Look(), Commits: h.Look(), Elections: 3, Promotions: 1, Headless: 2 * time.Second, Failover: 40 * time.Millisecond, DiskSize: 1 << 40, DiskRoom: 1 << 39,
		MaxClients:   3000,
		Logins:       []model.Logins{{Protocol: "stomp", Accepted: 5, Failed: 2}},
		Certificates: []console.Certificate{{Subject: "CN=node1", Expires: end.AddDate(1, 0, 0)}, {Subject: "CN=node1", Expires: end}},
	}
}

// Changed implements model.Node.
func (s *Station) Changed(c console.Change) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.changes = append(s.mu.changes, c)
}

// Transfer implements model.Node.
func (s *Station) Transfer(context.Context, string) error {
	s.Demote()
	return nil
}

// Stop implements model.Node.
func (s *Station) Stop() {}

// Explain implements model.Node.
func (s *Station) Explain(d message.Destination) console.Explanation {
	return console.Explanation{Destination: d.String()}
}
