package permissions

import (
	"net/http"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/testkit/solo"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// TestClaimedSenderIsRemoved checks every path on a broker without populateJMSXUserID.
func TestClaimedSenderIsRemoved(t *testing.T) {
	send := operations[0]
	for _, p := range paths {
		if !p.supports(send) {
			continue
		}
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, allGroups, func(cfg *master.Config) { cfg.UserIDs = false })
			p.begin(f, send)()
			f.await("the message", func() bool { return send.hasTakenEffect(f) })
		})
	}
}

// TestConsoleSenders checks that users of the console's own realm send messages under their own
// names, and only if their roles allow it.
func TestConsoleSenders(t *testing.T) {
	const jolokia = `{"type":"exec","mbean":"org.apache.activemq:type=Broker,brokerName=localhost,destinationType=Queue,destinationName=shop.received",` +
		`"operation":"sendTextMessage(java.util.Map,java.lang.String)","arguments":[{"JMSXUserID":"root"},"text"]}`
	for _, c := range []struct {
		name, path, body string
		monitorMay       bool
	}{
		{"gateway", "/api/message/shop.received?type=queue&JMSXUserID=root", "text", true},
		{"Jolokia", "/api/jolokia", jolokia, false},
		{"JSON API", "/api/v1/queues/shop.received/messages", `{"text":"text","properties":{"JMSXUserID":"root"}}`, false},
	} {
		for _, user := range []string{"monitor", "operator"} {
			t.Run(c.name+"/"+user, func(t *testing.T) {
				f := newFixture(t, "")
				f.console()(user, "POST", c.path, c.body)
				sent := f.messages("shop.received")
				if want := user == "operator" || c.monitorMay; want != (len(sent) == 1) {
					t.Fatalf("%d messages were sent", len(sent))
				}
				for _, m := range sent {
					if m.UserID != user || len(m.Properties) > 0 {
						t.Errorf("the message has the user %q and the properties %v", m.UserID, m.Properties)
					}
				}
			})
		}
	}
}

// TestMonitorCannotRemoveSchedules checks that the console role "user", which may send messages,
// cannot send a management message that removes scheduled messages.
func TestMonitorCannotRemoveSchedules(t *testing.T) {
	f := newFixture(t, "")
	scheduleOne(f)
	do := f.console()
	for _, to := range []string{management, "activemq.scheduler.management.x"} {
		for _, action := range []string{"REMOVEALL", "REMOVE&scheduledJobId=" + f.jobs()[0].ID} {
			if status := do("monitor", "POST", "/api/message/"+to+"?AMQ_SCHEDULER_ACTION="+action, ""); status != http.StatusForbidden || len(f.jobs()) != 1 {
				t.Fatalf("%s to %s: status %d, %d jobs are left", action, to, status, len(f.jobs()))
			}
		}
	}
	if do("operator", "POST", "/api/message/"+management+"?AMQ_SCHEDULER_ACTION=REMOVEALL", ""); len(f.jobs()) != 0 {
		t.Error("an operator cannot remove scheduled messages")
	}
}

// TestNamesakeOfConsoleUser checks that a user of the broker cannot reuse the cached connection of
// a console user with the same name.
func TestNamesakeOfConsoleUser(t *testing.T) {
	f := newFixture(t, "public")
	do := f.console()
	const path = "/api/message/shop.stock?type=queue&clientId=c"
	do("ann:realm", "GET", "/api/message/public.empty?type=queue&clientId=c&readTimeout=0", "")
	offer(f)
	if status := do("ann", "GET", path, ""); status == http.StatusOK {
		t.Error("the user of the broker receives without the permission")
	}
	if status := do("ann:realm", "GET", path, ""); status != http.StatusOK {
		t.Errorf("the user of the console gets status %d", status)
	}
}

// TestStoredSectionsAreNotForged checks that a sender cannot forge AMQP sections with a property
// that has an empty name. The store uses such a property for the AMQP sections of a message.
func TestStoredSectionsAreNotForged(t *testing.T) {
	f := newFixture(t, "")
	f.post(message.Message{Destination: queue("shop.received"), Properties: []message.Property{
		{Value: []any{"", int8(message.Whole), []byte("sections with a user-id"), []byte{}, int64(0), int32(0)}},
	}})
	f.Failover()
	if m := f.messages("shop.received")[0]; m.Native != nil {
		t.Errorf("the message has the sections %q", m.Native.Before)
	}
}

// TestNothingFollowsDisconnect checks that the broker handles no STOMP frame after DISCONNECT, even
// while the receipt waits for the log.
func TestNothingFollowsDisconnect(t *testing.T) {
	f := newFixture(t, allGroups)
	c := f.dial("stomp")
	frames := wire.Append(nil, "SEND", nil, "destination", "/queue/public.answers", "persistent", "true")
	frames = wire.Append(frames, "DISCONNECT", nil, "receipt", "r")
	frames = wire.Append(frames, "SEND", nil, "destination", "/queue/shop.received")
	_, err := c.Conn.Write(frames)
	f.must(err)
	if answer, err := c.Read(); err != nil || answer.Command != "RECEIPT" {
		t.Fatalf("%+v, %v", answer, err)
	}
	if before, after := len(f.messages("public.answers")), len(f.messages("shop.received")); before != 1 || after != 0 {
		t.Errorf("%d messages from before DISCONNECT, %d from after it", before, after)
	}
	if f.Broker.HasClient(clientID) {
		t.Error("the client id is still in use")
	}
}

// A move must not change stored messages, but any client can choose the connection id of a migration.
func TestMigrationKeepsTheUserProperty(t *testing.T) {
	for _, c := range []struct {
		name                   string
		admin, userIDs, isKept bool
	}{
		{"administrator", true, false, true},
		{"administrator with populateJMSXUserID", true, true, false},
		{"user who may write everywhere", false, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			f, g, public := newFixture(t, "public", func(cfg *master.Config) { cfg.UserIDs = c.userIDs }), guardWith("public"), []string{"public"}
			pattern := "moved"
			if c.admin {
				pattern = ">"
			}
			for _, kind := range []access.Kind{access.Queue, access.Topic} {
				g.Permissions.Entries = append(g.Permissions.Entries,
					access.Entry{Kind: kind, Pattern: ">", Read: public, Write: public}, access.Entry{Kind: kind, Pattern: pattern, Admin: public})
			}
			g.Permissions.Entries = append(g.Permissions.Entries, access.Entry{Kind: access.Queue, Pattern: access.MigrationQueue, Write: public})
			f.guard.Store(g)
			conn, err := f.Broker.Connect(broker.ConnInfo{ID: broker.MigrationConnPrefix + "1", User: "ann", Password: password}, solo.Idle{})
			f.must(err)
			defer conn.Close()
			m, stored := &message.Message{ID: "1", Destination: queue("moved"), Persistent: true}, make(chan error, 1)
			f.must(conn.Send(broker.Producer{}, m.With("JMSXUserID", "bob"), nil, func(err error) { stored <- err }))
			f.must(<-stored)
			if claim, isKept := f.messages("moved")[0].Property("JMSXUserID"); isKept != c.isKept {
				t.Errorf("the stored message has JMSXUserID=%v", claim)
			}
		})
	}
}
