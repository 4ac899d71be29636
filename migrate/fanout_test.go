package migrate

import (
	"errors"
	"testing"

	"github.com/quorate/quorate/openwire/peer"
	"github.com/quorate/quorate/openwire/wire"
)

// AllowCopies lets the messages of a forwardOnly queue go to its targets. It never lets the
// subscriptions of a forwardOnly topic lose their messages.
func TestForwardOnlyDestinations(t *testing.T) {
	topic, queue := wire.Destination{Kind: wire.TypeTopic, Name: "d"}, wire.Destination{Kind: wire.TypeQueue, Name: "d"}
	for _, c := range []struct {
		to                   wire.Destination
		allowCopies, refused bool
	}{{topic, false, true}, {topic, true, true}, {queue, false, true}, {queue, true, false}} {
		d := &wire.MessageDispatch{Message: &wire.Message{Destination: &c.to}}
		r := &route{dropped: true, probed: map[string]map[string]bool{}}
		r.addValues(d.Message, nil) // the route is known, so no probe is sent
		m := &mover{opt: &Options{AllowCopies: c.allowCopies}, prober: prober{enabled: true, routes: map[wire.Destination]*route{c.to: r}}}
		err := m.checkFanOut(t.Context(), &writer{}, []*wire.MessageDispatch{d})
		if _, refused := errors.AsType[*peer.Refused](err); refused != c.refused || !refused && err != nil {
			t.Errorf("%s with AllowCopies=%v: %v, want refused=%v", destinationURI(&c.to), c.allowCopies, err, c.refused)
		}
	}
}
