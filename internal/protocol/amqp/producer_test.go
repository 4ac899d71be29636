package amqp

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestBeyondCredit checks that a transfer beyond the link credit is refused.
func TestBeyondCredit(t *testing.T) {
	server, client := net.Pipe()
	defer client.Close()
	p := &producer{s: &session{c: newConnection(server, nil, Options{}.withDefaults())}, limit: 1}
	_, first := p.addTransfer(&wire.Transfer{}, nil)
	_, second := p.addTransfer(&wire.Transfer{}, nil)
	var e *wire.Error
	if first != nil || !errors.As(second, &e) || e.Condition != wire.TransferLimitExceeded {
		t.Errorf("got %v, then %v", first, second)
	}
}

func TestSenderCreatesItsQueue(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, withoutSASL)
		open(t, address, "a").produce(0, "q")
		wantMessages(t, n, "q", 0) // fails if the queue does not exist
	})
}

// A sending link that waits for the creation of its queue does not block other links. The broker
// replies to the link's Attach before it replies to the Detach.
func TestSenderDetachBeforeAttachReply(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, master.Config{}, withoutSASL)
		p := open(t, address, "a")
		n.Hold(true, false)
		p.write(&wire.Attach{Name: "s", Role: wire.RoleSender, Target: &wire.Target{Address: wire.Some("q")}})
		p.write(&wire.Flow{Handle: wire.Some[uint32](0), Echo: true})
		endWhileLogPaused(t, n, p, endings["detach"])
		n.Hold(false, false)
		for _, want := range []wire.Type{wire.TypeAttach, wire.TypeDetach} {
			if got := p.next().Body.Type(); got != want {
				t.Fatalf("got a %v, want a %v", got, want)
			}
		}
	})
}

func TestFramesAreJoinedOnce(t *testing.T) {
	server, client := net.Pipe()
	defer client.Close()
	p := &producer{s: &session{c: newConnection(server, nil, Options{}.withDefaults())}, limit: 1}
	sent := make([]byte, 16<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for frame := range slices.Chunk(sent, 100_000) {
		if _, err := p.addTransfer(&wire.Transfer{More: true}, frame); err != nil {
			t.Fatal(err)
		}
	}
	m, err := p.addTransfer(&wire.Transfer{}, nil)
	runtime.ReadMemStats(&after)
	if err != nil || !bytes.Equal(m.payload, sent) || p.s.c.mu.partialBytes != 0 {
		t.Fatalf("the payload has changed or is still counted: %v", err)
	}
	if n := after.TotalAlloc - before.TotalAlloc; n > 4*uint64(len(sent)) {
		t.Errorf("allocated %d bytes for a message of %d", n, len(sent))
	}
}
