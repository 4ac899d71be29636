package broker

import (
	"testing"

	"github.com/quorate/quorate/internal/message"
)

func TestStrandedMessagesAreReported(t *testing.T) {
	const oneHop = message.BrokerPath + " IS NULL"
	route := Spec{Via: "[east]", Selector: oneHop, Replay: "TRUE"}
	for name, c := range map[string]struct {
		consumers []Spec
		replay    bool
		warnings  int
	}{
		"no consumer":      {nil, false, 0},
		"moved consumer":   {[]Spec{route}, false, 1},
		"delayed replay":   {[]Spec{route}, true, 0},
		"other selection":  {[]Spec{{Via: "[east]", Selector: "(color = 'red') AND (" + oneHop + ")"}}, false, 0},
		"busy consumer":    {[]Spec{route, {Pull: true}}, false, 0},
		"selecting here":   {[]Spec{route, {Selector: "color = 'red'"}}, false, 1},
		"exclusive there":  {[]Spec{{Via: "[east]", Selector: oneHop, Exclusive: true}, {Exclusive: true}}, false, 1},
		"exclusive here":   {[]Spec{{Exclusive: true, Pull: true}, {Via: "[east]", Selector: oneHop, Exclusive: true}}, false, 0},
		"busy other route": {[]Spec{route, {Via: "[west]", Pull: true}}, false, 0},
	} {
		simulate(t, name, func(t *testing.T) {
			var log logBuffer
			r, q := newRig(t, func(cfg *Config) {
				withPolicy(func(p *Policy) { p.Replay, p.ReplayDelay = c.replay, 10*auditPeriod })(cfg)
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
