package kahadb

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

func text(number protowire.Number, s string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), s))
}

var (
	onQueue = text(2, "\x08\x00"+text(2, "orders"))
	// inLocal is the id that an mKahaDB gives to a local transaction.
	inLocal = text(1, text(2, string(protowire.AppendVarint([]byte{8}, localFormat))+text(2, "b")+text(3, "g")))
)

func collected(s *state, committed map[wire.XATransactionID]bool) *opener {
	o := &opener{Store: &content.Store{}, branches: map[wire.XATransactionID]*content.Branch{}, committed: committed}
	o.collectBranches(s, 0, true)
	o.collectBacklogs(s, 0)
	return o
}

// A local transaction of an mKahaDB that is prepared in one store follows the decision in txStore.
func TestPreparedLocalTransaction(t *testing.T) {
	id := wire.XATransactionID{FormatID: localFormat, GlobalTransactionID: "g", BranchQualifier: "b"}
	for decided, want := range map[bool]string{true: "[{2 0 0}]", false: "[{1 0 0}]"} {
		s := newState()
		for i, r := range []record{
			{command: cmdAdd, data: []byte(onQueue + text(3, "old"))},
			{command: cmdAdd, data: []byte(inLocal + onQueue + text(3, "new"))},
			{command: cmdRemove, data: []byte(inLocal + onQueue + text(3, "old"))},
			{command: cmdPrepare, data: []byte(inLocal)},
		} {
			r.at = location(i + 1)
			if err := s.apply(r); err != nil {
				t.Fatal(err)
			}
		}
		if alone := collected(s, nil); len(alone.Unproven) != 1 || len(alone.branches) > 0 {
			t.Errorf("without txStore: unproven %q, %d branches", alone.Unproven, len(alone.branches))
		}
		o := collected(s, map[wire.XATransactionID]bool{id: decided})
		if got := fmt.Sprint(o.Backlogs[0].Messages); got != want || len(o.branches) > 0 {
			t.Errorf("committed %t: pending %s, want %s; %d branches", decided, got, want, len(o.branches))
		}
	}
}

// The message of a completed transaction was consumed, and ActiveMQ 5.15.3 has deleted the file with the commit.
// If the checkpoint is in the file of the prepare, the commit was never flushed instead.
func TestCompletedLocalTransactionWithoutItsCommit(t *testing.T) {
	ids := map[wire.XATransactionID]bool{{FormatID: localFormat, GlobalTransactionID: "g", BranchQualifier: "b"}: true}
	for checkpoint, want := range map[location]int{locate(3, 0): 0, locate(1, 2): 1} {
		s := newState()
		s.checkpoint = checkpoint
		err := errors.Join(s.apply(record{at: locate(1, 1), command: cmdAdd, data: []byte(inLocal + onQueue + text(3, "m"))}),
			s.apply(record{at: locate(1, 2), command: cmdPrepare, data: []byte(inLocal)}))
		o := &opener{Store: &content.Store{}, committed: ids, completed: ids}
		o.collectBranches(s, 0, true)
		if o.collectBacklogs(s, 0); o.Messages() != want || err != nil {
			t.Errorf("checkpoint in file %d: %d messages, %v; want %d", checkpoint.file(), o.Messages(), err, want)
		}
	}
}

func TestSubscriptionWithoutNoLocalIsReported(t *testing.T) {
	for version, want := range map[int32]bool{6: true, 10: true, 11: false, 12: false} {
		s, e := newState(), wire.NewEncoder()
		e.Use(wire.Options{Version: version})
		encoded, err := e.Append(nil, &wire.SubscriptionInfo{ClientID: "c", SubscriptionName: "s"})
		if err == nil {
			_, err = s.destination(name{kindTopic, "t"}).subscribe("c:s", encoded)
		}
		if got := collected(s, nil).OldSubscriptions; err != nil || got != want {
			t.Errorf("version %d: %t, %v", version, got, err)
		}
	}
}

// FuzzRecords calls the decoders directly, because checksums keep a fuzzed file from reaching them.
func FuzzRecords(f *testing.F) {
	f.Add([]byte{cmdAdd, cmdPrepare, cmdRemove}, []byte(inLocal+onQueue+text(3, "id")), []byte(inLocal))
	f.Add([]byte{cmdAddJob, cmdRescheduleJob, cmdSubscription}, []byte(text(1, "JMS")+text(2, "job")), []byte(text(1, text(2, "t"))+text(4, "info")))
	f.Fuzz(func(t *testing.T, commands, a, b []byte) {
		s, jobs := newState(), &schedule{jobs: map[string][]content.Job{}}
		for i, command := range commands {
			r := record{at: location(i + 1), command: command, data: [][]byte{a, b}[i%2]}
			// Errors are expected. A panic or an endless loop is the failure.
			_, _ = s.apply(r), jobs.apply(r)
			_, _ = decodeMessage(r)
		}
		if n := collected(s, nil).Messages() + len(jobs.jobs); n > 2*len(commands) {
			t.Errorf("%d messages from %d records", n, len(commands))
		}
	})
}

func TestMessagesOfAnUnknownKindOfDestinationAreReported(t *testing.T) {
	s := newState()
	s.execute(operation{command: cmdAdd, destination: name{kindTopic + 1, "a"}}, 1)
	if got := collected(s, nil).Unproven; len(got) != 1 {
		t.Errorf("unproven %q", got)
	}
}

func TestUnknownCommandIsReported(t *testing.T) {
	if newState().apply(record{command: cmdRewrittenFile + 1}) == nil {
		t.Error("the record was ignored")
	}
}

var topic = "\x08\x01" + text(2, "t")

func subscriptionRecord(t *testing.T, key string) record {
	e := wire.NewEncoder()
	e.Use(wire.Options{Version: 11})
	info, err := e.Append(nil, &wire.SubscriptionInfo{ClientID: "c", SubscriptionName: key})
	if err != nil {
		t.Fatal(err)
	}
	return record{command: cmdSubscription, data: []byte(text(1, topic) + text(2, key) + text(4, string(info)))}
}

// ActiveMQ repeats the subscription record between the send and the commit of a message, and later drops the message.
func TestDroppedMessageOfATransaction(t *testing.T) {
	inXA := text(1, text(2, "\x08\x01"+text(2, "b")+text(3, "g")))
	message := text(2, topic) + text(3, "1")
	journal := []record{
		subscriptionRecord(t, "a"),
		{command: cmdAdd, data: []byte(inLocal + message)},
		subscriptionRecord(t, "a"),
		{command: cmdCommit, data: []byte(inLocal)},
		{command: cmdRemove, data: []byte(inXA + message + text(5, "a"))},
		{command: cmdPrepare, data: []byte(inXA)},
	}
	for name, c := range map[string]struct {
		records int
		intact  location
		want    string
	}{
		"whole journal":            {4, 0, "pending [{2 0 1}], acknowledged [], 0 reports"},
		"gap before the commit":    {4, 3, "pending [{2 0 1}], acknowledged [], 0 reports"},
		"gap after the commit":     {4, 5, "pending [], acknowledged [], 1 reports"},
		"prepared acknowledgement": {6, 0, "pending [], acknowledged [{2 0 1}], 0 reports"},
	} {
		s, logged, store := newState(), newState(), &content.Store{}
		logged.seeds, logged.topicsOnly, s.firstOpen = s.seeds, true, 3
		for i, r := range journal[:c.records] {
			r.at = location(i + 1)
			if err := errors.Join(s.apply(r), logged.apply(r)); err != nil {
				t.Fatal(err)
			}
		}
		for _, d := range s.destinations {
			clear(d.messages)
		}
		s.restore(logged, c.intact, c.intact == 0, false, store)
		o := collected(s, nil)
		var acks []content.Ref
		for _, b := range o.branches {
			for _, op := range b.Acks {
				acks = append(acks, op.Message)
			}
		}
		if got := fmt.Sprintf("pending %v, acknowledged %v, %d reports", o.Backlogs[0].Messages, acks, len(store.Unproven)); got != c.want {
			t.Errorf("%s: %s; want %s", name, got, c.want)
		}
	}
}

func TestDoubtfulMessageIsRestoredForEverySubscription(t *testing.T) {
	s, logged, store := newState(), newState(), &content.Store{}
	logged.seeds, s.firstOpen = s.seeds, 1
	for i, r := range []record{subscriptionRecord(t, "a"), subscriptionRecord(t, "b"), {command: cmdAdd, data: []byte(text(2, topic) + text(3, "1"))}} {
		r.at = location(i + 1)
		if err := errors.Join(s.apply(r), logged.apply(r)); err != nil {
			t.Fatal(err)
		}
	}
	for _, d := range s.destinations {
		clear(d.messages)
	}
	s.restore(logged, 4, false, true, store)
	all := collected(s, nil).Backlogs
	if got, want := fmt.Sprint(all[0].Messages, all[1].Messages, store.Unproven), "[{3 0 1}] [{3 0 1}] []"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// The index has dropped the messages 1 and 2, which only a has acknowledged, and still has message 3.
func TestMessagesDroppedFromTheIndex(t *testing.T) {
	journal := []record{subscriptionRecord(t, "a"), subscriptionRecord(t, "b")}
	for _, id := range []string{"1", "2", "3"} {
		journal = append(journal, record{command: cmdAdd, data: []byte(text(2, topic) + text(3, id))})
	}
	ack := func(tx, id, key string) record {
		return record{command: cmdRemove, data: []byte(tx + text(2, topic) + text(3, id) + text(5, key))}
	}
	journal = append(journal, ack("", "1", "a"), ack("", "2", "a"), ack("", "3", "a"))
	for name, c := range map[string]struct {
		more    []record
		intact  location
		want    string
		reports int
	}{
		"whole journal":          {nil, 0, "[{3 0 1} {4 0 1} {5 0 0}]", 0},
		"consumed":               {[]record{ack("", "1", "b")}, 0, "[{4 0 1} {5 0 0}]", 0},
		"never committed":        {[]record{ack(inLocal, "1", "b")}, 0, "[{3 0 1} {4 0 1} {5 0 0}]", 0},
		"before a missing file":  {nil, 4, "[{4 0 1} {5 0 0}]", 1},
		"in a missing file":      {nil, 5, "[{5 0 0}]", 0},
		"commit in missing file": {[]record{ack(inLocal, "1", "b")}, 4, "[{4 0 1} {5 0 0}]", 0},
	} {
		s, logged, store := newState(), newState(), &content.Store{}
		logged.seeds = s.seeds
		for i, r := range slices.Concat(journal, c.more) {
			r.at = location(i + 1)
			err := s.apply(r)
			if name != "in a missing file" || r.at >= c.intact {
				err = errors.Join(err, logged.apply(r))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		for _, d := range s.destinations {
			delete(d.messages, s.hash([]byte("1")))
			delete(d.messages, s.hash([]byte("2")))
			d.subscriptions["b"].dangling = 2
		}
		s.restore(logged, c.intact, c.intact == 0, false, store)
		said, lost := fmt.Sprint(store.Warnings), name == "in a missing file"
		if strings.Contains(said, "no file has") != lost || strings.Contains(said, "only in the journal") == lost {
			t.Errorf("%s: warnings %s", name, said)
		}
		got := map[string]string{}
		for _, b := range collected(s, nil).Backlogs {
			got[b.Name] = fmt.Sprint(b.Messages)
		}
		if got["a"] != "[]" || got["b"] != c.want || len(store.Unproven) != c.reports {
			t.Errorf("%s: pending %v, unproven %q; want %s for b and %d reports", name, got, store.Unproven, c.want, c.reports)
		}
	}
}
