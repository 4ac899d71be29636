package master

import (
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

// Two consumers can each seem to select a message from the other's broker, and yet reject it at their own.
func TestMessageDoesNotCirculate(t *testing.T) {
	simulate(t, "two brokers", func(t *testing.T) {
		r, q := newRig(t, withPolicy(func(p *policy.Policy) { p.Replay = policy.ReplayAlways })), queueNamed("q")
		bridge := r.connect("")
		bridge.subscribe(broker.Spec{Destination: q, Via: "[east]", Selector: "FALSE", Replay: "TRUE", Selective: true})
		local := r.connect("").subscribe(broker.Spec{Destination: q, Selector: "FALSE"})
		post := func(body, path string) {
			m := persistent(q, body).With(message.BrokerPath, path)
			m.InTime = time.Now().UnixMilli()
			_, err := r.b.Post(t.Context(), m)
			r.must(err)
		}
		const long = "[east, west, east, west, east]"
		post("under way", long)
		bridge.expect("under way")
		advance(2 * settleTime)
		post("circulates", long)
		post("first return", "[east]")
		bridge.expect("first return")
		bridge.nothing(r)
		local.Close(func(error) {})
		bridge.expect("circulates")
	})
}
