package amqp

import (
	"bytes"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A link may end while the broker encodes a presettled delivery. The message then reaches this consumer or the next, never both.
func TestPresettledDeliveryRacesTheEndOfItsLink(t *testing.T) {
	const messages = 300
	names := []string{"detach", "end", "close"} // each ending has a queue of its name
	var backlog [][]byte
	for i := range messages {
		backlog = append(backlog, blob(strconv.Itoa(i)+strings.Repeat(" ", 20<<10), false))
	}
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, withoutSASL)
		fill(t, address, strings.Join(names, ","), backlog...)
		for _, name := range names {
			ending, seen := endings[name][0], map[string]bool{}
			for round := 0; len(seen) < messages; round++ {
				p := open(t, address, name+strconv.Itoa(round))
				a := receiver(0, wire.Source{Address: wire.Some(name)})
				a.SndSettleMode = wire.Some(wire.SendSettled)
				p.write(a)
				p.credit(0, 0, 20, false)
				for f, ended := p.next(), false; f.Body.Type() != ending.Type(); f = p.next() {
					if f.Body.Type() != wire.TypeTransfer {
						continue
					}
					if !ended {
						p.write(ending)
						ended = true
					}
					got, _, _ := bytes.Cut(readBlob(t, f.Payload), []byte(" "))
					if seen[string(got)] {
						t.Fatalf("%s: message %s arrives twice", name, got)
					}
					seen[string(got)] = true
				}
			}
		}
	})
}
