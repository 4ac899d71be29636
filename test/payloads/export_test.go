package payloads

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/messagejson"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/seed"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestExportedPayloads lets the consumers subscribe after the samples were sent, so that they receive only what
// was sent again from its JSON form.
func TestExportedPayloads(t *testing.T) {
	seed.Each(t, 2, func(t *testing.T, n uint64) {
		g := &generator{Rand: rand.New(rand.NewPCG(n, 1))}
		node := solo.Start(t, master.Config{})
		protocols, stompPort := serve(node)
		stompPort.createQueue(t, "export")
		all := sendSamples(t, g, protocols, true, []envelope{{colour: "blue"}, {colour: "red"}})
		node.Failover() // the export reads the stored form
		batch := master.Batch{To: message.Destination{Kind: message.Topic, Name: topic}}
		for q := (master.Question{}); len(batch.Messages) < len(all); {
			page, err := node.Broker.Browse(t.Context(), queueOf("export"), q)
			must(t, err)
			for _, seen := range page.Messages {
				batch.Messages = append(batch.Messages, throughJSON(t, seen.Message))
			}
			q.After = page.Next
		}
		for _, p := range protocols {
			p.subscribe(t)
		}
		_, err := node.Broker.PostBatch(t.Context(), batch)
		must(t, err)
		for _, p := range protocols {
			checkConsumer(t, p, all)
		}
	})
}

func throughJSON(t *testing.T, m *message.Message) *message.Message {
	var line bytes.Buffer
	var n messagejson.NewMessage
	must(t, new(messagejson.Of(m)).Write(&line))
	must(t, messagejson.Unmarshal(&line, &n))
	again, err := n.Decode(time.Now(), "")
	must(t, err)
	return again
}
