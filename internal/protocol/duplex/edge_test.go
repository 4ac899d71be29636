package duplex_test

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestEdgeThatLosesItsSessionPassesOnAHeldSend(t *testing.T) {
	for _, p := range protocols(t) {
		synctest.Test(t, func(t *testing.T) {
			n := solo.Start(t, master.Config{})
			e := n.AddEdge("a")
			server, client := connect()
			defer client.Close()
			ended := make(chan error, 1)
			go func() { ended <- p.serve(t.Context(), server, e) }()
			go io.Copy(io.Discard, client)
			write := func(input []byte) {
				if _, err := client.Write(input); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
			}
			write(p.login)
			e.Detach()
			write(p.send("held"))
			e.Attach()
			<-ended
			enqueued := 0
			n.Broker.Each(func(d *master.DestinationStats) {
				if d.Destination.Name == "q" && d.Durable == nil {
					enqueued += int(d.Enqueued)
				}
			})
			if enqueued != 1 {
				t.Errorf("%s: %d messages have arrived, want 1", p.name, enqueued)
			}
		})
	}
}
