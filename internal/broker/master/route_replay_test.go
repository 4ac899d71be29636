package master

import (
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

func replayAtOnce(p *policy.Policy) { p.Replay, p.ReplayDelay = policy.ReplayAlways, 0 }

// Two consumers can each seem to select a message from the other's broker, and yet reject it at their own.
func TestMessageDoesNotCirculate(t *testing.T) {
	simulate(t, "two brokers", func(t *testing.T) {
		r, q := newRig(t, withPolicy(replayAtOnce)), queueNamed("q")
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

// Spring's JmsTemplate opens a consumer for each receive. The backlog must stay while such a consumer is here, and must
// return to one at the other broker, although each of its subscriptions is shorter than the delay.
func TestDefaultDelayWithConsumersThatReopen(t *testing.T) {
	simulate(t, "two brokers", func(t *testing.T) {
		r, q := newRig(t, withPolicy(func(p *policy.Policy) { p.Replay = policy.ReplayAlways })), queueNamed("q")
		bridge, app := r.connect(""), r.connect("")
		_, err := r.b.Post(t.Context(), persistent(q, "1").With(message.BrokerPath, "[east]"))
		r.must(err)
		route := broker.Spec{Destination: q, Via: "[east]", Selector: "FALSE", Replay: "TRUE", Selective: true}
		for second := range 24 {
			remote := bridge.subscribe(route)
			if second < 20 {
				local := app.subscribe(broker.Spec{Destination: q, Pull: true})
				advance(time.Second / 2)
				r.must(wait(t, local.Close))
				advance(time.Second / 2)
			} else {
				advance(time.Second)
			}
			if len(bridge.got) > 0 {
				t.Fatalf("the message has returned in second %d", second)
			}
			r.must(wait(t, remote.Close))
		}
		bridge.subscribe(route)
		advance(time.Second)
		if len(bridge.got) != 1 {
			t.Error("the message has not returned after the delay")
		}
	})
}
