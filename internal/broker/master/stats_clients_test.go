package master

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/broker"
)

// The statistics of a protocol include the clients that have disconnected.
func TestProtocols(t *testing.T) {
	r := newRig(t, nil)
	q := queueNamed("q")
	sender := r.connect("a")
	sender.sends(q, 1, 3)
	sender.c.Close()
	receiver := r.connect("b")
	receiver.subscribe(broker.Spec{Destination: q, Prefetch: 10})
	ack(t, receiver.expect("1", "2", "3")[1], true)
	r.quiet()
	name := receiver.local().protocol()
	if got, want := r.b.Protocols(), []ProtocolStats{{Protocol: name, Connections: 1, Sent: 3, Delivered: 3, Dequeued: 2}}; !slices.Equal(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}
