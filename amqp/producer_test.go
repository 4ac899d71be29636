package amqp

import (
	"errors"
	"net"
	"testing"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
)

// TestBeyondCredit: a client must not send more than it has credit for.
func TestBeyondCredit(t *testing.T) {
	server, client := net.Pipe()
	defer client.Close()
	p := &producer{s: &session{c: newConversation(server, nil, Options{}.withDefaults())}, limit: 1}
	_, first := p.take(&wire.Transfer{}, nil)
	_, second := p.take(&wire.Transfer{}, nil)
	var e *wire.Error
	if first != nil || !errors.As(second, &e) || e.Condition != wire.TransferLimitExceeded {
		t.Errorf("got %v, then %v", first, second)
	}
}

func TestSenderCreatesItsQueue(t *testing.T) {
	n, address := serve(t, broker.Config{}, withoutSASL)
	open(t, address, "a").produce(0, "q")
	wantMessages(t, n, "q", 0) // an unknown queue is an error
}

// A sender that waits for its queue stops no other link, and its Detach follows its Attach.
func TestImpatientSender(t *testing.T) {
	n, address := serve(t, broker.Config{}, withoutSASL)
	p := open(t, address, "a")
	n.Hold(true, false)
	p.say(&wire.Attach{Name: "s", Role: wire.RoleSender, Target: &wire.Target{Address: wire.Some("q")}})
	p.say(&wire.Flow{Handle: wire.Some[uint32](0), Echo: true})
	endWhileLogIsHeld(t, n, p, endings["detach"])
	n.Hold(false, false)
	for _, want := range []wire.Type{wire.TypeAttach, wire.TypeDetach} {
		if got := p.next().Body.Type(); got != want {
			t.Fatalf("got a %v, want a %v", got, want)
		}
	}
}
