package translation

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/messagejson"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestExportAndSend sends each test message a second time from its JSON form. The subscribers of all protocols
// must receive the same as before.
func TestExportAndSend(t *testing.T) {
	node := solo.Start(t, master.Config{})
	protocols := connectors(node)
	for i, c := range cases() {
		t.Run(c.from+" "+c.name, func(t *testing.T) {
			topic := fmt.Sprintf("T%d", i)
			if err := node.Broker.CreateDurable(t.Context(), store.Subscription{Client: "export", Name: topic, Topic: topic}); err != nil {
				t.Fatal(err)
			}
			receive := subscribeAll(t, protocols, topic)
			sendWith(t, protocols, c, topic)
			want := receive(patience)

			stored := must(node.Broker.BrowseDurable(t.Context(), "export", topic, master.Question{})).Messages[0].Message
			var line strings.Builder
			var n messagejson.NewMessage
			if err := new(messagejson.Of(stored)).Write(&line); err != nil {
				t.Fatal(err)
			}
			if err := messagejson.Unmarshal(strings.NewReader(line.String()), &n); err != nil {
				t.Fatal(err)
			}
			again := must(n.Decode(time.Now(), ""))
			again.Destination = stored.Destination
			must(node.Broker.Post(t.Context(), again))
			if got := receive(patience); got != want {
				t.Errorf("%.3000s\ngot:\n%.3000s\nwant:\n%.3000s", &line, got, want)
			}
		})
	}
}
