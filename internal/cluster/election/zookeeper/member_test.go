package zookeeper

import (
	"strings"
	"testing"
)

func TestMemberBytes(t *testing.T) {
	container, address, elected := "box", "tcp://10.0.0.1:61619", "0000000157"
	for _, c := range []struct {
		m    Member
		want string
	}{
		{Member{ID: "ganinfo_mq", Position: 42, Weight: 1, Node: "00000000000000ff", MemberName: "h:1", Link: "h:1", Term: 3, State: stateWaiting},
			`{"id":"ganinfo_mq","container":null,"address":null,"position":42,"weight":1,"elected":null,` +
				`"node":"00000000000000ff","link":"h:1","term":3,"state":"waiting","seat":"h:1"}`},
		{Member{ID: "a<b>", Container: &container, Address: &address, Position: -1, Weight: 2, Elected: &elected, Node: "00000000000000ff", State: stateMaster},
			`{"id":"a<b>","container":"box","address":"tcp://10.0.0.1:61619","position":-1,"weight":2,"elected":"0000000157",` +
				`"node":"00000000000000ff","link":"","term":0,"state":"master","seat":""}`},
	} {
		got, err := c.m.encode()
		if err != nil || string(got) != c.want {
			t.Errorf("%v\n got %s\nwant %s", err, got, c.want)
		}
		back, err := decodeMember("00000000157", got)
		if err != nil || back.sequence != "0000000157" || back.Node != c.m.Node || back.Position != c.m.Position {
			t.Errorf("decoded %+v, %v", back, err)
		}
	}
}

func TestRoster(t *testing.T) {
	m := func(sequence, id, node string) Member { return Member{ID: id, Node: node, sequence: sequence} }
	r := newRoster([]Member{
		m("0000000003", "b", "0000000000000001"), // a newer session of node 1
		m("0000000001", "b", "0000000000000001"),
		m("0000000002", "b", "0000000000000002"),
		m("0000000000", "other", "0000000000000009"),
		m("0000000004", "b", ""),
	}, "b")
	if len(r.members) != 2 || r.find(1).sequence != "0000000003" || r.find(9) != nil {
		t.Errorf("members %+v", r.members)
	}
	if len(r.activeMQ) != 1 || r.activeMQ[0] != "0000000004" {
		t.Errorf("ActiveMQ brokers %v", r.activeMQ)
	}
	for name, want := range map[string]bool{"00000000157": true, "0000000157": false, "10000000157": false, "0000000015x": false, "quorate-b": false} {
		if isMember(name) != want {
			t.Errorf("isMember(%s) is %v", name, !want)
		}
	}
}

// TestTrouble checks that a node without a quorum reports the incompatible members in ZooKeeper.
func TestTrouble(t *testing.T) {
	d := New(Config{Replica: newFakeReplica(1), BrokerName: "orders", Path: "/mq", Replicas: 3})
	own, other := Member{ID: "orders", Node: "0000000000000001", sequence: "0000000001"}, Member{ID: "order", Node: "0000000000000002", sequence: "0000000002"}
	second := Member{ID: "orders", Node: "0000000000000003", sequence: "0000000003"}
	for want, members := range map[string][]Member{
		"": {own}, `have the brokerName "order": `: {own, other}, "an ActiveMQ broker with the same brokerName": {own, {ID: "orders", sequence: "0000000004"}},
	} {
		d.mu.roster = newRoster(members, "orders")
		if got := d.Trouble(); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%+v: want %q, got %q", members, want, got)
		}
	}
	d.mu.roster = newRoster([]Member{own, other, second}, "orders")
	if got := d.Trouble(); got != "" {
		t.Errorf("a cluster with a quorum reports the other cluster on its path: %s", got)
	}
	d.setTrouble("ZooKeeper is away")
	if got := d.Trouble(); got != "ZooKeeper is away" {
		t.Errorf("got %q", got)
	}
}

func FuzzMember(f *testing.F) {
	f.Add([]byte(`{"id":"a","node":"00000000000000ff"}`))
	f.Add([]byte(`{"id":null,"position":1e99}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		m, err := decodeMember("00000000001", data)
		if err != nil {
			return
		}
		if _, err := m.encode(); err != nil {
			t.Fatal(err)
		}
	})
}
