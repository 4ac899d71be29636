package amqp

import (
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A link may end while the broker encodes a presettled delivery. The message then reaches this consumer or the next, never both.
func TestPresettledDeliveryRacesTheEndOfItsLink(t *testing.T) {
	const messages = 300
	for _, name := range []string{"detach", "end", "close"} {
		solo.Run(t, name, func(t *testing.T) {
			_, address := serve(t, broker.Config{}, withoutSASL)
			var backlog [][]byte
			for i := range messages {
				backlog = append(backlog, nonPersistent(strconv.Itoa(i)+strings.Repeat(" ", 20<<10)))
			}
			fill(t, address, "q", backlog...)
			ending, seen := endings[name][0], map[string]bool{}
			for round := 0; len(seen) < messages; round++ {
				p := open(t, address, strconv.Itoa(round))
				a := receiver(0, wire.Source{Address: wire.Some("q")})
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
					got, _, _ := strings.Cut(read(t, f.Payload), " ")
					if seen[got] {
						t.Fatalf("message %s arrives twice", got)
					}
					seen[got] = true
				}
			}
		})
	}
}
