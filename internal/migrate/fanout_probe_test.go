package migrate

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/security/access"
)

// A blocked probe ends its connection. The queue still moves, and the job whose route is unknown stays.
func TestMoveSurvivesUnansweredProbe(t *testing.T) {
	for _, name := range []string{"VirtualTopic.t", "t"} { // with t, the first probe is that of the job
		from, to, o := startBrokers(t)
		from.pending("c", "s", name)
		from.fill(queue("q"), 3)
		from.sendScheduled(1)
		o.Takes = func(d string) bool { return d == "queue://q" }
		o.From.URL = proxy(&testBroker{t: t, Broker: from.asActiveMQ("old")}, func(near, far net.Conn) {
			go io.Copy(near, far)
			for buf := make([]byte, 1<<20); ; {
				n, err := near.Read(buf)
				if err != nil || bytes.Contains(buf[:n], []byte(probeProperty)) {
					return
				}
				far.Write(buf[:n])
			}
		})
		left := move(t, o).Left
		if got := to.drain("q"); len(got) != 3 || len(left) != 1 || len(from.jobs()) != 1 {
			t.Errorf("%s: moved %q, left %v", name, got, left)
		}
	}
}

func TestForbiddenSendIsNotFullMemory(t *testing.T) {
	users := access.NewUsers()
	users.Add("u", "pw", "g")
	guard := &access.Guard{Login: users, Permissions: &access.Permissions{Temp: &access.Entry{Admin: []string{"g"}, Write: []string{"other"}}}}
	from := start(t, master.Config{Access: func() *access.Guard { return guard }})
	from.Broker = Broker{URL: from.asActiveMQ("old").URL, User: "u", Password: "pw"}
	var warning string
	m := &mover{opt: &Options{Say: func(s string) { warning = s }}, from: from.client(""), to: start(t, master.Config{}).client(""), plan: &Plan{}, records: &records{}}
	if err := m.reportRemaining(testContext(t)); err != nil || len(m.plan.Left) > 0 || !strings.Contains(warning, "permission") {
		t.Errorf("error %v, left %v, warning %q", err, m.plan.Left, warning)
	}
}

// ActiveMQ's timeStampingBrokerPlugin gives a time to live to each sent message that has a timestamp.
func TestDeadLetterAvoidsTimeStamping(t *testing.T) {
	to, q := start(t, master.Config{Name: "new"}), queue("ActiveMQ.DLQ")
	to.Broker = to.asActiveMQ("new")
	for reported, plugin := range map[int64]bool{2: false, 1000: true} {
		w := &writer{conn: to.client(""), queue: q}
		probe := w.conn.assignID(text(q, "", wire.Property{Name: probeProperty, Value: int32(0)}))
		probe.Timestamp = reported
		advisory := &wire.Message{Destination: topic(expiredAdvisories + "Queue." + q.Name), DataStructure: probe}
		p := prober{id: probe.MessageID, advisories: &consumer{conn: w.conn, inbox: []*wire.MessageDispatch{{Message: advisory}}}}
		if _, err := p.route(testContext(t), w, *q, &wire.Message{}); err != nil {
			t.Fatal(err)
		}
		for name, dead := range map[string]bool{"dlqDeliveryFailureCause": true, "originalExpiration": true, "other": false} {
			m, err := w.convert(&wire.MessageDispatch{Message: w.conn.assignID(text(q, "", wire.Property{Name: name, Value: "1"}))})
			if err != nil {
				t.Fatal(err)
			}
			if (m.Timestamp == 0) != (plugin && dead) {
				t.Errorf("plugin %v: a message with %s has the timestamp %d", plugin, name, m.Timestamp)
			}
		}
	}
}
