package openwire

import (
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestRepeatedTailWildcard(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		for _, pattern := range []string{"a.>.>", "a.*.>.>.>", ">.>", "other,a.>.>"} {
			_, address := serve(t, master.Config{}, Options{})
			p := login(t, address, "c")
			p.consume(pattern, 1, 10)
			p.send("a.b.c", pattern)
			p.receive(pattern)
		}
	})
}

func TestNullSchedulingPropertiesAreIgnored(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		m := p.message("q", "at once")
		var err error
		m.Properties, err = wire.AppendMap(nil, []wire.Property{{Name: "AMQ_SCHEDULED_DELAY"}, {Name: "AMQ_SCHEDULED_PERIOD"}, {Name: "AMQ_SCHEDULED_REPEAT"}, {Name: "AMQ_SCHEDULED_CRON"}})
		if err != nil {
			t.Fatal(err)
		}
		p.mustSucceed(m)
		p.consume("q", 1, 10)
		p.receive("at once")
	})
}

func TestFloatingPointDelay(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		delayed := func(delay any) *wire.Message {
			m := p.message("q", "delayed")
			var err error
			if m.Properties, err = wire.AppendMap(nil, []wire.Property{{Name: "AMQ_SCHEDULED_DELAY", Value: delay}}); err != nil {
				t.Fatal(err)
			}
			return m
		}
		p.mustFail(delayed(0.5))
		p.mustFail(delayed(1e300))
		p.mustSucceed(delayed(float32(3_600_000)))
		p.mustSucceed(delayed(1.0))
		p.consume("q", 1, 10)
		p.receive("delayed")
	})
}
