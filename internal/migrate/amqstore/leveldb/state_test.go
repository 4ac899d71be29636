package leveldb

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// proto encodes the values as protobuf fields, numbered from 1. A nil value omits its field.
func proto(values ...any) (b []byte) {
	for i, v := range values {
		switch v := v.(type) {
		case int:
			b = protowire.AppendVarint(protowire.AppendTag(b, protowire.Number(i+1), protowire.VarintType), uint64(v))
		case string:
			b = protowire.AppendString(protowire.AppendTag(b, protowire.Number(i+1), protowire.BytesType), v)
		}
	}
	return b
}

func long(n int) string { return string(binary.BigEndian.AppendUint64(nil, uint64(n))) }

func collected(s *state) *content.Store {
	o := &opener{Store: &content.Store{}, state: s}
	o.Reader = &o.reader
	s.dropStale()
	o.collect()
	return o.Store
}

// The snapshot of a slave can contain a queue that an earlier log record removes.
func TestRemovalThatTheSnapshotMissed(t *testing.T) {
	remove := record{kindRemoveCollection, []byte{1}}
	add := record{kindAddEntry, proto(1, long(2), 200, 50)}
	for _, c := range []struct {
		name          string
		before, after []record
		want          string
	}{
		{"no removal", nil, nil, "[1]"},
		{"removed", []record{remove}, nil, "[]"},
		{"used again before the snapshot", []record{remove, add}, nil, "[1]"},
		{"used again after the snapshot", []record{remove}, []record{add}, "[1]"},
		{"the key is reused", []record{remove, {kindAddCollection, proto(1, typeQueue, "queue://a")}}, nil, "[1]"},
	} {
		s := newState()
		errs := []error{s.load([]byte("c"+long(1)), proto(1, typeQueue, "queue://a")), s.load([]byte("e"+long(1)+long(1)), proto(nil, nil, 100, 50))}
		for _, r := range c.before {
			errs = append(errs, s.apply(r, true))
		}
		s.dropStale()
		for _, r := range c.after {
			errs = append(errs, s.apply(r, false))
		}
		for _, err := range errs {
			if err != nil {
				t.Fatal(err)
			}
		}
		var sizes []int
		for _, b := range collected(s).Backlogs {
			sizes = append(sizes, len(b.Messages))
		}
		if fmt.Sprint(sizes) != c.want {
			t.Errorf("%s: queues of the sizes %v, want %s", c.name, sizes, c.want)
		}
	}
}

// A broker whose replay missed the removal of a subscription logs nothing when the client subscribes again.
func TestSubscriptionThatOutlivesItsRemoval(t *testing.T) {
	sub := proto(2, typeSubscription, string(proto(1, "client", "name")))
	remove, ack := record{kindRemoveCollection, []byte{2}}, record{kindUpdateEntry, proto(2, "p", 1)}
	add := func(seq int) record { return record{kindAddEntry, proto(1, long(seq), 100*seq, 50)} }
	moved := []record{add(2), {kindAddCollection, proto(3, typeTopic, "topic://u")}, {kindAddCollection, proto(4, typeSubscription, string(proto(3, "client", "name")))}}
	for name, c := range map[string]struct {
		before, after     []record
		messages, revived int
	}{
		"no later message":       {[]record{add(1), remove}, nil, 0, 0},
		"before the snapshot":    {[]record{remove, add(1)}, nil, 1, 1},
		"after the snapshot":     {[]record{remove}, []record{add(2)}, 2, 1},
		"acknowledged":           {[]record{remove}, []record{add(2), ack}, 1, 0},
		"removed after snapshot": {nil, []record{remove, add(2)}, 0, 0},
		"then acknowledged":      {nil, []record{remove, add(2), ack}, 1, 0},
		"moved to another topic": {[]record{remove}, moved, 0, 0},
	} {
		s := newState()
		err := errors.Join(s.load([]byte("c"+long(1)), proto(1, typeTopic, "topic://t")), s.load([]byte("c"+long(2)), sub), s.load([]byte("e"+long(1)+long(1)), add(1).data))
		for _, r := range c.before {
			err = errors.Join(err, s.apply(r, true))
		}
		s.dropStale()
		for _, r := range c.after {
			err = errors.Join(err, s.apply(r, false))
		}
		if got := collected(s); got.Messages() != c.messages || len(got.Revived) != c.revived || err != nil {
			t.Errorf("%s: %d messages, revived %v, error %v", name, got.Messages(), got.Revived, err)
		}
	}
}

// After a restart, a branch can get the key of a completed one. A compaction drops the deletion between the two writes.
func TestBranchThatReusesAKey(t *testing.T) {
	send, ack := proto(nil, nil, 200, 50), proto(nil, nil, nil, nil, nil, long(100)+"size"+long(1)+long(1)+long(0))
	for want, writes := range map[string][][]byte{"1 sends, 0 acks": {ack, send}, "0 sends, 1 acks": {send, ack}} {
		s := newState()
		for _, value := range writes {
			if err := s.load([]byte("e"+long(2)+long(1)), value); err != nil {
				t.Fatal(err)
			}
		}
		if c := s.collections[2]; fmt.Sprintf("%d sends, %d acks", len(c.entries), len(c.acks)) != want {
			t.Errorf("sends %v and acks %v, want %s", c.entries, c.acks, want)
		}
	}
}

// The log can have the records of an earlier branch with the same key, and lack those of the current one.
func TestAcknowledgementOfAnEarlierBranch(t *testing.T) {
	ack := func(details any) []byte { return proto(2, long(1), nil, nil, nil, details) }
	for _, c := range []struct {
		snapshot any
		log      []string
	}{{"current", []string{"earlier"}}, {nil, []string{"earlier", "current"}}} {
		s := newState()
		err := s.load([]byte("e"+long(2)+long(1)), ack(c.snapshot))
		for _, details := range c.log {
			err = errors.Join(err, s.apply(record{kindAddEntry, ack(details)}, true))
		}
		if got := string(s.collections[2].acks[1]); got != "current" || err != nil {
			t.Errorf("%v: got %q, %v", c, got, err)
		}
	}
}

func TestMessageThatTwoBranchesAcknowledge(t *testing.T) {
	s := newState()
	records := []record{{kindAddCollection, proto(1, typeTopic, "topic://t")},
		{kindAddCollection, proto(2, typeSubscription, string(proto(1, "client", "name")))}, {kindAddEntry, proto(1, long(1), 100, 50)}}
	for key := 3; key <= 4; key++ {
		records = append(records, record{kindAddCollection, proto(key, typeBranch, fmt.Sprintf("\x00\x00\x00\x07\x70\x00\x00\x00%c\x00\x00", key))},
			record{kindAddEntry, proto(key, long(1), nil, nil, nil, long(100)+"size"+long(1)+long(1)+long(2))})
	}
	for _, r := range records {
		if err := s.apply(r, false); err != nil {
			t.Fatal(err)
		}
	}
	if store := collected(s); store.Messages() != 1 || len(store.Damage) > 0 {
		t.Errorf("%d messages, damage %v", store.Messages(), store.Damage)
	}
}

// FuzzRecords calls the decoders directly, because checksums keep a fuzzed file from reaching them.
func FuzzRecords(f *testing.F) {
	f.Add(proto(1, typeSubscription, string(proto(2, "client", "name", "a = 1"))), proto(1, "p", 5), []byte("\x00\x01\x01kv\x00\x00\x00\x00\x01\x00\x00\x00"))
	f.Add(proto(1, typeBranch, "\x00\x00\x00\x07\x70\x00\x00\x00\x07\x00\x00"), proto(1, long(1), nil, nil, nil, "meta"), []byte("\x02\x05\x06\x01\x02"))
	f.Fuzz(func(t *testing.T, collection, entry, index []byte) {
		s := newState()
		// Errors are expected. A panic or an endless loop is the failure.
		_ = s.apply(record{kindAddCollection, proto(2, typeTopic, "topic://t")}, false)
		_ = readEntries(index, s.load)
		_ = readBatch(index, s.load)
		_ = (&manifest{tables: map[table]bool{}}).edit(index)
		_, _ = uncompress(index)
		_, _ = content.Message(index)
		_ = s.apply(record{kindAddCollection, collection}, false)
		for kind := range byte(kindUpdateEntry + 1) {
			_ = s.apply(record{kind, entry}, kind != kindAddEntry)
		}
		store := collected(s)
		defer store.Close()
		if n := store.Messages(); n > len(index)+len(entry) {
			t.Errorf("%d messages", n)
		}
	})
}

// ActiveMQ has deleted the skipped messages 2 and 4 from its index, and only the log has them.
func TestSkippedMessages(t *testing.T) {
	sub := proto(2, typeSubscription, string(proto(1, "client", "name", "a = 1")))
	add := func(seq int) record { return record{kindAddEntry, proto(1, long(seq), 100*seq, 50)} }
	ack := func(seq int) record { return record{kindUpdateEntry, proto(2, "p", seq)} }
	first, second, third := []record{add(1), {kindAddCollection, sub}, ack(1), add(2)}, []record{add(3), ack(3)}, []record{add(4), add(5), ack(5)}
	for want, files := range map[string][][]record{
		"[{[{200 1 0} {400 1 0}] [] [] false}]": {first, second, third},
		"[{[{400 1 0}] [] [{200 1 1}] true}]":   {first, nil, third},
		"[{[{400 1 0}] [] [] true}]":            {third, nil},
		"[{[] [] [{200 1 1}] true}]":            {first, nil},
	} {
		s := newState()
		err := errors.Join(s.load([]byte("c"+long(1)), proto(1, typeTopic, "topic://t")), s.load([]byte("c"+long(2)), sub), s.load([]byte("e"+long(2)+"p"), ack(5).data))
		for i, file := range files {
			if file == nil {
				end := int64(400)
				if i == len(files)-1 {
					end = 600
				}
				s.noteGap(end)
			}
			for _, r := range file {
				err = errors.Join(err, s.apply(r, true))
			}
		}
		if got := fmt.Sprint(collected(s).Backlogs[0].Skipped); got != want || err != nil {
			t.Errorf("got %s, %v, want %s", got, err, want)
		}
	}
}

// The topic has the key of an earlier queue or branch, and the log has lost the creation of the subscription.
func TestMessageOfAnEarlierCollectionIsNotSkipped(t *testing.T) {
	s := newState()
	err := errors.Join(s.load([]byte("c"+long(1)), proto(1, typeTopic, "topic://t")),
		s.load([]byte("c"+long(2)), proto(2, typeSubscription, string(proto(1, "client", "name", "a IS NULL")))),
		s.apply(record{kindAddEntry, proto(1, long(1), 100, 50)}, true))
	s.noteGap(400)
	if got := collected(s).Backlogs[0].Skipped; len(got) > 0 || err != nil {
		t.Errorf("skipped %v, %v", got, err)
	}
}

// The topic has the key of an earlier queue, and the subscription has acknowledged a message.
func TestMessageOfAnEarlierCollectionIsNotDoubtful(t *testing.T) {
	add := record{kindAddEntry, proto(1, long(1), 100, 50)}
	for name, log := range map[string][]record{
		"creation": {{kindAddCollection, proto(1, typeQueue, "queue://a")}, add},
		"removal":  {add, {kindRemoveCollection, []byte{1}}},
	} {
		s := newState()
		err := errors.Join(s.load([]byte("c"+long(1)), proto(1, typeTopic, "topic://t")), s.load([]byte("e"+long(2)+"p"), proto(2, "p", 5)),
			s.load([]byte("c"+long(2)), proto(2, typeSubscription, string(proto(1, "client", "name", "a IS NULL")))))
		for _, r := range log {
			err = errors.Join(err, s.apply(r, true))
		}
		clear(s.staleRemovals)
		s.noteGap(400)
		if got := collected(s).Backlogs[0].Skipped[0]; len(got.BeforeGap)+len(got.Messages) > 0 || err != nil {
			t.Errorf("%s: skipped %v, %v", name, got, err)
		}
	}
}

// ActiveMQ 5.15.3 stores a prepared send to the queues a and b as two entries for one record, which names only a.
func TestPreparedSendToSeveralDestinations(t *testing.T) {
	e := wire.NewEncoder()
	e.Use(wire.Options{Version: 11})
	id, err1 := e.Append(nil, &wire.XATransactionID{FormatID: 7, GlobalTransactionID: "x"})
	m, err2 := e.Append(nil, &wire.Message{Kind: wire.TypeMessage, MessageID: &wire.MessageID{ProducerID: &wire.ProducerID{}},
		Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "a"}})
	head := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32([]byte{'*', kindMessage}, crc32.ChecksumIEEE(m)), uint32(len(m)))
	o := &opener{Store: &content.Store{}, state: newState(), reader: reader{dir: t.TempDir(), logs: []int64{0}}}
	o.Reader = &o.reader
	defer o.Close()
	if err := errors.Join(err1, err2, os.WriteFile(o.reader.path(0), append(head, m...), 0o600)); err != nil {
		t.Fatal(err)
	}
	o.apply("", 0, false, []record{{kindAddCollection, proto(1, typeBranch, string(id))},
		{kindAddEntry, proto(1, long(1), 0, len(m))}, {kindAddEntry, proto(1, long(2), 0, len(m))}})
	if o.collect(); o.Messages() != 1 || len(o.Damage) != 1 {
		t.Errorf("got %d messages and the damage %v, want one message and a report of the other copy", o.Messages(), o.Damage)
	}
}

// ActiveMQ 5.15.3 stores the queue of a STOMP consumer's list without a leading scheme.
func TestQueueThatIsNamedAfterAList(t *testing.T) {
	const list = "Consumer.A.VirtualTopic.t,queue://b"
	s := newState()
	if err := errors.Join(s.load([]byte("c"+long(1)), proto(1, typeQueue, list)), s.load([]byte("e"+long(1)+long(1)), proto(nil, nil, 100, 50))); err != nil {
		t.Fatal(err)
	}
	if got := collected(s); got.Messages() != 1 || got.Backlogs[0].Queue != list {
		t.Errorf("%d messages in %v", got.Messages(), got.Backlogs)
	}
}

type emptyMessages struct{ content.Reader }

func (emptyMessages) Read(content.Ref) (*wire.Message, error) { return &wire.Message{}, nil }

// ActiveMQ 5.15.3 acknowledges the rejected message 2 at once. The consumer then acknowledges message 1, which moves the position back.
func TestRejectedMessageAfterThePosition(t *testing.T) {
	add := func(seq int) record { return record{kindAddEntry, proto(1, long(seq), 100*seq, 50)} }
	ack := func(seq int) record { return record{kindUpdateEntry, proto(2, "p", seq)} }
	for name, c := range map[string]struct {
		log      []record
		unproven int
	}{
		"acknowledged":   {[]record{add(1), add(2), ack(2), ack(1)}, 0},
		"unacknowledged": {[]record{add(1), add(2), ack(1)}, 1},
		"not in the log": {[]record{add(1), ack(1)}, 1},
	} {
		s := newState()
		err := errors.Join(s.load([]byte("c"+long(1)), proto(1, typeTopic, "topic://t")), s.load([]byte("e"+long(1)+long(2)), add(2).data),
			s.load([]byte("c"+long(2)), proto(2, typeSubscription, string(proto(1, "client", "name", "a = 1")))), s.load([]byte("e"+long(2)+"p"), ack(1).data))
		for _, r := range c.log {
			err = errors.Join(err, s.apply(r, true))
		}
		store := collected(s)
		store.Reader = emptyMessages{}
		if err := errors.Join(err, store.Verify(t.Context(), true, false)); err != nil || len(store.Unproven) != c.unproven {
			t.Errorf("%s: unproven %q, error %v", name, store.Unproven, err)
		}
	}
}

func TestMessagesOfAnUnknownCollectionAreReported(t *testing.T) {
	for name, unproven := range map[string]int{"other://a": 1, "queue://replaced": 0, "queue://a": 0} {
		s := newState()
		err := errors.Join(s.load([]byte("c"+long(1)), proto(1, typeQueue, name)), s.load([]byte("e"+long(1)+long(1)), proto(nil, nil, 100, 50)),
			s.load([]byte("c"+long(2)), proto(2, typeQueue, "queue://replaced")))
		if got := collected(s).Unproven; err != nil || len(got) != unproven {
			t.Errorf("%s: unproven %q, error %v", name, got, err)
		}
	}
}

// ActiveMQ 5.15.3 skips message 1 for the rejected message 2 in a deleted file. After a restart it delivers only message 3.
func TestLaterAcknowledgementProvesNoConsumption(t *testing.T) {
	add := func(seq int) record { return record{kindAddEntry, proto(1, long(seq), 100*seq, 50)} }
	ack := record{kindUpdateEntry, proto(2, "p", 3)}
	s := newState()
	err := errors.Join(s.load([]byte("c"+long(1)), proto(1, typeTopic, "topic://t")), s.load([]byte("e"+long(2)+"p"), ack.data),
		s.load([]byte("c"+long(2)), proto(2, typeSubscription, string(proto(1, "client", "name", "a IS NULL")))), s.apply(add(1), true))
	s.noteGap(300)
	err = errors.Join(err, s.apply(add(3), true), s.apply(ack, true))
	store := collected(s)
	store.Reader = emptyMessages{}
	if err := errors.Join(err, store.Verify(t.Context(), true, true)); err != nil || store.Messages() != 1 || len(store.Unproven) == 0 {
		t.Errorf("%d messages, unproven %q, error %v", store.Messages(), store.Unproven, err)
	}
}

// The consumer has acknowledged only the second of three messages.
func TestAcknowledgementOutOfOrder(t *testing.T) {
	add := func(seq int) record { return record{kindAddEntry, proto(1, long(seq), 100*seq, 50)} }
	topic := record{kindAddCollection, proto(1, typeTopic, "topic://t")}
	log := []record{topic, {kindAddCollection, proto(2, typeSubscription, string(proto(1, "client", "name")))},
		{kindUpdateEntry, proto(2, "p", 0)}, add(1), add(2), add(3), {kindUpdateEntry, proto(2, "p", 2)}}
	for want, end := range map[string][]record{"[{100 1 0} {300 1 0}]": nil, "[]": {{kindRemoveCollection, []byte{1}}, topic}} {
		o := &opener{Store: &content.Store{Reader: emptyMessages{}}, state: newState()}
		o.apply("", 0, false, append(log, end...))
		o.collect()
		if err := o.Verify(t.Context(), true, false); err != nil || fmt.Sprint(o.Backlogs[0].Messages) != want {
			t.Errorf("got %v, %v, want %s", o.Backlogs[0].Messages, err, want)
		}
	}
}

// The log does not record that ActiveMQ 5.15.3 has deleted the consumed message 1. An MQTT session then subscribes
// retroactively, and receives only message 2.
func TestRetroactiveSubscriptionAfterAConsumedMessage(t *testing.T) {
	add := func(seq int) record { return record{kindAddEntry, proto(1, long(seq), 100*seq, 50)} }
	o := &opener{Store: &content.Store{Reader: emptyMessages{}}, state: newState()}
	o.apply("", 0, false, []record{{kindAddCollection, proto(1, typeTopic, "topic://t")}, add(1),
		{kindAddCollection, proto(2, typeSubscription, string(proto(1, "client", "name")))},
		{kindUpdateEntry, proto(2, "p", 0)}, add(2), {kindUpdateEntry, proto(2, "p", 2)}})
	o.collect()
	if err := o.Verify(t.Context(), true, false); err != nil || o.Messages() != 0 {
		t.Errorf("got %v, %v, want no message", o.Backlogs[0].Messages, err)
	}
}

// The snapshot shows that both messages were consumed. The log record of the first acknowledgement is damaged.
func TestDamagedAcknowledgementIsNoSkippedMessage(t *testing.T) {
	add := func(seq int) record { return record{kindAddEntry, proto(1, long(seq), seq, 50)} }
	ack := func(seq int) record { return record{kindUpdateEntry, proto(2, "p", seq)} }
	var log []byte
	for i, r := range []record{add(1), add(2), ack(1), ack(2), {kindEndOfUnit, []byte(long(0))}} {
		log = binary.BigEndian.AppendUint32(append(log, '*', r.kind), crc32.ChecksumIEEE(r.data))
		if log = append(binary.BigEndian.AppendUint32(log, uint32(len(r.data))), r.data...); i == 2 {
			log[len(log)-1]++
		}
	}
	for selector, unproven := range map[string]int{"": 0, "a IS NULL": 1} {
		o := &opener{Store: &content.Store{Reader: emptyMessages{}, Lineage: &content.Lineage{}}, state: newState(),
			reader: reader{dir: t.TempDir(), logs: []int64{0}, copies: Pool{}}, snapshot: int64(len(log))}
		defer o.reader.Close()
		err := errors.Join(o.state.load([]byte("c"+long(1)), proto(1, typeTopic, "topic://t")), o.state.load([]byte("e"+long(2)+"p"), ack(2).data),
			o.state.load([]byte("c"+long(2)), proto(2, typeSubscription, string(proto(1, "client", "name", selector)))),
			os.WriteFile(o.reader.path(0), log, 0o600), o.replay(t.Context()))
		o.collect()
		if err := errors.Join(err, o.Verify(t.Context(), true, false)); err != nil || o.Messages() != 0 || len(o.Unproven) != unproven {
			t.Errorf("selector %q: %d messages, unproven %q, error %v", selector, o.Messages(), o.Unproven, err)
		}
	}
}

// ActiveMQ 5.15.3 has logged a transaction as 1, 3, 2, so its successor continues with 3. It delivers all five messages.
func TestSequenceNumberThatIsUsedAgain(t *testing.T) {
	add := func(seq, position int) record { return record{kindAddEntry, proto(1, long(seq), position, 50)} }
	remove := func(seq, position int) record { return record{kindRemoveEntry, proto(1, long(seq), position)} }
	ack := func(seq int) record { return record{kindUpdateEntry, proto(2, "p", seq)} }
	sends := []record{add(1, 100), add(3, 300), add(2, 200), add(3, 400), add(4, 500)}
	queue := append([]record{{kindAddCollection, proto(1, typeQueue, "queue://a")}}, sends...)
	topic := append([]record{{kindAddCollection, proto(1, typeTopic, "topic://t")},
		{kindAddCollection, proto(2, typeSubscription, string(proto(1, "client", "name")))}, ack(0)}, sends...)
	prepare := func(subscription int) []record { // the branch holds the earlier message with the number 3
		return []record{{kindAddCollection, proto(3, typeBranch, "\x00\x00\x00\x07\x70\x00\x00\x00\x07\x00\x00")},
			{kindAddEntry, proto(3, long(1), nil, nil, nil, long(300)+"size"+long(1)+long(3)+long(subscription))}}
	}
	for name, c := range map[string]struct {
		start, end []record
		want       string
	}{
		"queue":                   {queue, nil, "[100 200 300 400 500]"},
		"the earlier is consumed": {queue, []record{remove(3, 300)}, "[100 200 400 500]"},
		"the later is consumed":   {queue, []record{remove(3, 400)}, "[100 200 300 500]"},
		"both are consumed":       {queue, []record{remove(3, 300), remove(3, 400)}, "[100 200 500]"},
		"subscription":            {topic, nil, "[100 200 300 400 500]"},
		"prepared in the queue":   {queue, prepare(0), "[100 200 400 500]"},
		"prepared in the topic":   {topic, prepare(2), "[100 200 400 500]"},
		"one is acknowledged":     {topic, []record{ack(1), ack(2), ack(3)}, "[300 400 500]"},
		"two are acknowledged":    {topic, []record{ack(1), ack(2), ack(3), ack(3)}, "[500]"},
	} {
		o := &opener{Store: &content.Store{Reader: emptyMessages{}}, state: newState()}
		o.apply("", 0, false, slices.Concat(c.start, c.end))
		o.collect()
		err := o.Verify(t.Context(), true, false)
		var got []int64
		for _, ref := range o.Backlogs[0].Messages {
			got = append(got, ref.Position)
		}
		if fmt.Sprint(got) != c.want || err != nil {
			t.Errorf("%s: got %v, %v, want %s", name, got, err, c.want)
		}
	}
}

// A deleted file had the messages 1 to 6 of a subscription without a selector.
func TestAcknowledgementsThatPassOverADeletedMessage(t *testing.T) {
	const gap = -1
	for _, c := range []struct {
		acks []int
		lost bool
	}{{[]int{3, 6}, true}, {[]int{3, 6, 2, 5}, true}, {[]int{4, 5, 6}, false}, {[]int{3, 6, 2, 5, 1, 4}, false}, {[]int{1, gap, 5, 6}, false}, {[]int{6, 9}, false}} {
		o := &opener{Store: &content.Store{}, state: newState()}
		o.apply("", 0, false, []record{{kindAddCollection, proto(1, typeTopic, "topic://t")}, {kindAddCollection, proto(2, typeSubscription, string(proto(1, "client", "name")))}})
		o.state.noteGap(700)
		o.apply("", 0, false, []record{{kindAddEntry, proto(1, long(7), 700, 50)}})
		for _, seq := range c.acks {
			if seq == gap {
				o.state.noteGap(900)
			} else {
				o.apply("", 0, false, []record{{kindUpdateEntry, proto(2, "p", seq)}})
			}
		}
		if o.collect(); o.Backlogs[0].Skipped[0].Incomplete != c.lost {
			t.Errorf("%+v: got %+v", c, o.Backlogs[0].Skipped)
		}
	}
}

func TestRelistedMessageIsFlagged(t *testing.T) {
	add := func(seq int) record { return record{kindAddEntry, proto(1, long(seq), 100*seq, 50)} }
	ack := func(seq int) record { return record{kindUpdateEntry, proto(2, "p", seq)} }
	o := &opener{Store: &content.Store{}, state: newState()}
	o.apply("", 0, false, []record{{kindAddCollection, proto(1, typeTopic, "topic://t")},
		{kindAddCollection, proto(2, typeSubscription, string(proto(1, "client", "name")))}, ack(0), add(1), add(2), add(3), add(4), ack(3), ack(1)})
	if o.collect(); fmt.Sprint(o.Backlogs[0].Messages) != "[{200 1 0} {300 1 1} {400 1 0}]" {
		t.Errorf("got %v, want a flag only at 300", o.Backlogs[0].Messages)
	}
}
