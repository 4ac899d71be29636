package leveldb

import (
	"encoding/hex"
	"errors"
	"testing"
)

// The snapshot has the queue 1 with the message 1, and the topic 2 with the subscription 3 at position 1.
func TestIncompleteSnapshot(t *testing.T) {
	add := func(key, seq int) record { return record{kindAddEntry, proto(key, long(seq), 100*seq, 50)} }
	remove := func(seq int) record { return record{kindRemoveEntry, proto(1, long(seq), 100*seq)} }
	ack := func(seq int) record { return record{kindUpdateEntry, proto(3, "p", seq)} }
	sub := proto(3, typeSubscription, string(proto(2, "client", "name")))
	gap, other := record{}, record{kindAddCollection, proto(1, typeQueue, "queue://earlier")}
	for name, c := range map[string]struct {
		log  []record
		want bool
	}{
		"send":                      {[]record{add(1, 1), add(1, 2)}, true},
		"acknowledgement":           {[]record{add(1, 1), remove(1)}, true},
		"overwritten":               {[]record{{kindAddEntry, proto(1, long(1), 50, 50)}, add(1, 1)}, true},
		"position":                  {[]record{ack(2)}, true},
		"collection":                {[]record{{kindAddCollection, proto(4, typeQueue, "queue://b")}}, true},
		"topic message":             {[]record{add(2, 2)}, true},
		"consumed":                  {[]record{add(1, 1), add(1, 2), remove(2), add(2, 1), ack(1)}, false},
		"consumed in a gap":         {[]record{add(1, 2), gap}, false},
		"position has moved back":   {[]record{add(2, 1), add(2, 2), ack(2), ack(1)}, false},
		"precedes the subscription": {[]record{add(2, 2), {kindAddCollection, sub}, ack(1)}, false},
		"earlier collection":        {[]record{other, add(1, 2), {kindRemoveCollection, []byte{1}}}, false},
	} {
		s := newState()
		err := errors.Join(s.load([]byte("c"+long(1)), proto(1, typeQueue, "queue://a")), s.load([]byte("e"+long(1)+long(1)), add(1, 1).data),
			s.load([]byte("c"+long(2)), proto(2, typeTopic, "topic://t")), s.load([]byte("c"+long(3)), sub), s.load([]byte("e"+long(3)+"p"), ack(1).data))
		for _, r := range c.log {
			if err = errors.Join(err, s.apply(r, true)); r.kind == gap.kind {
				s.noteGap(400)
			}
		}
		if got := s.incomplete(); got != c.want || err != nil {
			t.Errorf("%s: incomplete is %v, error %v", name, got, err)
		}
	}
}

// The values are from a master and its slave of ActiveMQ 5.15.3. The slave's index had 6 of 27 messages.
func TestStaleLogs(t *testing.T) {
	const class = "7372002c6f72672e6170616368652e6163746976656d712e6c6576656c64622e7574696c2e4c6f6e67436f756e746572f0d2d8239708f04d0200014a000576616c75657870"
	for want, value := range map[int]string{
		0: "aced0005770c000000010000000000000000" + class + "000000000000001b",
		2: "aced0005770c000000040000000000302ce7" + class + "0000000000000000770800000000002029be7371007e00000000000000000000" +
			"770800000000001026c87371007e00000000000000000000770800000000000000007371007e00000000000000000006",
	} {
		s := newState()
		b, err := hex.DecodeString(value)
		err = errors.Join(err, s.load([]byte(":log-refs"), b))
		if got := s.staleLogs([]int64{0, 0x302ce7}); got != want || err != nil {
			t.Errorf("%d stale log files, want %d: %v", got, want, err)
		}
	}
}
