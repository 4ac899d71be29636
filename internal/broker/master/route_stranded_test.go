package master

import (
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

func TestStrandedMessagesAreReported(t *testing.T) {
	const oneHop = message.BrokerPath + " IS NULL"
	route := broker.Spec{Via: "[east]", Selector: oneHop, Replay: "TRUE"}
	for name, c := range map[string]struct {
		consumers []broker.Spec
		replay    bool
		warnings  int
	}{
		"no consumer":      {nil, false, 0},
		"moved consumer":   {[]broker.Spec{route}, false, 1},
		"delayed replay":   {[]broker.Spec{route}, true, 0},
		"other selection":  {[]broker.Spec{{Via: "[east]", Selector: "(color = 'red') AND (" + oneHop + ")"}}, false, 0},
		"busy consumer":    {[]broker.Spec{route, {Pull: true}}, false, 0},
		"selecting here":   {[]broker.Spec{route, {Selector: "color = 'red'"}}, false, 1},
		"exclusive there":  {[]broker.Spec{{Via: "[east]", Selector: oneHop, Exclusive: true}, {Exclusive: true}}, false, 1},
		"exclusive here":   {[]broker.Spec{{Exclusive: true, Pull: true}, {Via: "[east]", Selector: oneHop, Exclusive: true}}, false, 0},
		"busy other route": {[]broker.Spec{route, {Via: "[west]", Pull: true}}, false, 0},
	} {
		simulate(t, name, func(t *testing.T) {
			var log logBuffer
			r, q := newRig(t, func(cfg *Config) {
				withPolicy(func(p *policy.Policy) {
					if c.replay {
						p.Replay, p.ReplayDelay = policy.ReplayAlways, 10*auditPeriod
					}
				})(cfg)
				cfg.Logger = log.logger()
			}), queueNamed("q")
			for _, spec := range c.consumers {
				spec.Destination = q
				r.connect("").subscribe(spec)
			}
			_, err := r.b.Post(t.Context(), persistent(q, "1").With(message.BrokerPath, "[east]"))
			r.must(err)
			advance(5 * auditPeriod)
			if n := log.count("may not forward them again"); n != c.warnings {
				t.Errorf("%d warnings, want %d", n, c.warnings)
			}
		})
	}
}
