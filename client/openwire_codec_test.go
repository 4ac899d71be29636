package client

import (
	"bytes"
	"strconv"
	"testing"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// The texts are those of ActiveMQ 5.15.3.
func TestUnmatchedAckEndsTheConnection(t *testing.T) {
	for text, want := range map[string]bool{
		"Unmatched acknowledge: MessageAck":                                      true,
		"Could not correlate acknowledgment with dispatched message: MessageAck": false,
	} {
		b, err := wire.NewEncoder().Append(nil, &wire.ExceptionResponse{Exception: &wire.Throwable{Class: "javax.jms.JMSException", Message: text}})
		if err != nil {
			t.Fatal(err)
		}
		c := openwireCodec{reader: wire.NewReader(bytes.NewReader(b))}
		if got, err := c.read(); err != nil || got.refused == nil || got.last != want {
			t.Errorf("%s: read returns %+v, %v", text, got, err)
		}
	}
}

func TestLoginResumesOnlyRecentTemporaryDestinations(t *testing.T) {
	var p openwire
	for i := range 3 * maxResumedTemps {
		p.useTemp(wire.Destination{Kind: wire.TypeTempQueue, Name: strconv.Itoa(i)})
		p.useTemp(wire.Destination{Kind: wire.TypeTempQueue, Name: "busy"})
	}
	all := p.recentTemps()
	if len(all) != maxResumedTemps || all[0].Name != "2001" || all[len(all)-1].Name != "busy" || len(p.temps.lastUse) > 2*maxResumedTemps {
		t.Errorf("%d of %d destinations, from %s to %s", len(all), len(p.temps.lastUse), all[0].Name, all[len(all)-1].Name)
	}
}
