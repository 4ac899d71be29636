package duplex_test

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestSenderThatStallsInALargeMessageLosesItsTurn(t *testing.T) {
	for _, p := range protocols(t) {
		if p.name == "AMQP" {
			continue // its send encodes only one frame
		}
		synctest.Test(t, func(t *testing.T) {
			b := budget.New(0)
			n := solo.Start(t, broker.Config{Limits: broker.Limits{Budget: b}})
			server, client := connect()
			defer client.Close()
			ended := make(chan error)
			go func() { ended <- p.serve(t.Context(), server, n.Broker) }()
			go io.Copy(io.Discard, client)
			request := p.send(strings.Repeat("x", budget.FreeInput*5/4))
			if _, err := client.Write(append(p.login, request[:len(request)-1]...)); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			if err := errors.Join(b.Hold(budget.Receive, nil).Resize(1), <-ended); !errors.Is(err, budget.ErrStalled) {
				t.Errorf("%s: got %v, want %v", p.name, err, budget.ErrStalled)
			}
		})
	}
}
