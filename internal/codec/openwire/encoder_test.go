package openwire

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"
)

// TestRefusedCommand checks the cache after a command with new cacheable structures fails to
// encode. The peer never receives those structures, so the next command must include them again.
func TestRefusedCommand(t *testing.T) {
	for _, o := range formats() {
		o.MaxFrameSize = 100 << 10
		e := NewEncoder()
		e.Use(o)
		long := strings.Repeat("x", 1<<16)
		good := &Message{Kind: TypeTextMessage, Destination: &Destination{TypeQueue, "q"}, ProducerID: &ProducerID{"c", 1, 1}}
		before := []byte("before")
		for name, d := range map[string]Data{
			"long text":     &Message{Kind: TypeTextMessage, Destination: good.Destination, ProducerID: good.ProducerID, UserID: long},
			"big body":      &Message{Kind: TypeTextMessage, Destination: good.Destination, ProducerID: good.ProducerID, Content: make([]byte, 100<<10)},
			"long list":     &Message{Kind: TypeTextMessage, Destination: good.Destination, ProducerID: good.ProducerID, Cluster: make([]*BrokerID, 1<<16)},
			"many booleans": &DataArrayResponse{Data: nullArrays(5)},
		} {
			b, err := e.Append(before, d)
			if name == "many booleans" && !o.Tight {
				continue
			}
			if !errors.Is(err, ErrTooBig) || string(b) != "before" {
				t.Errorf("%+v, %s: %d bytes, %v", o, name, len(b), err)
			}
		}
		b, err := e.Append(before, good)
		if err != nil {
			t.Fatal(err)
		}
		if d, err := read(b[len(before):], o, Default()); err != nil || !reflect.DeepEqual(d, good) {
			t.Errorf("%+v: %+v, %v", o, d, err)
		}
	}
}

// nullArrays returns n commands with 65,535 nulls each. The encoding of each null is one boolean.
func nullArrays(n int) []Data {
	all := make([]Data, n)
	for i := range all {
		all[i] = &DataArrayResponse{Data: make([]Data, math.MaxUint16)}
	}
	return all
}

// TestCache alternates between more structures than the cache can hold.
func TestCache(t *testing.T) {
	for _, size := range []int32{0, 10, 64, 1024} {
		o := Options{Version: Newest, Tight: true, Cache: true, CacheSize: size}
		e, wire := NewEncoder(), new(bytes.Buffer)
		r := NewReader(wire)
		e.Use(o)
		r.Use(o)
		sent := 0
		for i := range 3000 {
			n := int64(i % 7)
			if i%3 == 0 {
				n = int64(i)
			}
			c := ConnectionID{fmt.Sprintf("ID:host-%d", n%5)}
			d := &MessageAck{ConsumerID: &ConsumerID{c.Value, n, 1}, Destination: &Destination{TypeQueue + Type(n%4), fmt.Sprint("queue", n)},
				TransactionID: &LocalTransactionID{n, c}, LastMessageID: &MessageID{ProducerID: &ProducerID{c.Value, 1, n}}}
			b, err := e.Append(nil, d)
			if err != nil {
				t.Fatal(err)
			}
			sent += len(b)
			wire.Write(b)
			if again, err := r.Read(); err != nil || !reflect.DeepEqual(again, d) {
				t.Fatalf("size %d, command %d: %+v became %+v, %v", size, i, d, again, err)
			}
		}
		if average := sent / 3000; (size == 0 || size >= 64) != (average < 80) {
			t.Errorf("size %d: a command has %d bytes", size, average)
		}
	}
}
