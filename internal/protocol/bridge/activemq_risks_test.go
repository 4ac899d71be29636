package bridge

import (
	"log/slog"
	"strings"
	"testing"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

func TestWarnsOfNewBrokerID(t *testing.T) {
	var log strings.Builder
	b := &Bridge{near: &Near{Logger: slog.New(slog.NewTextHandler(&log, nil))}, terms: &Terms{}}
	r := &registry{remotes: map[*Bridge]occupation{}}
	for _, c := range []struct {
		name, id string
		warns    bool
	}{{"a", "1", false}, {"a", "1", false}, {"a", "2", true}, {"a", "2", false}, {"b", "3", false}} {
		log.Reset()
		err := r.occupy(b, &wire.BrokerInfo{BrokerName: c.name, BrokerID: &wire.BrokerID{Value: c.id}})
		if err != nil || strings.Contains(log.String(), "set brokerId") != c.warns {
			t.Errorf("%+v: error %v, log %q", c, err, log.String())
		}
		r.vacate(b)
	}
}
