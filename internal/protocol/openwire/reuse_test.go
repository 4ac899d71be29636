package openwire

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestReuse checks that stored messages stay intact while their connection reads later commands
// into the same structures and buffers.
func TestReuse(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p := login(t, address, "c")
		describe := func(id, text string, properties []wire.Property) string { return fmt.Sprint(id, text, properties) }
		var want []string
		for i := range 500 {
			m := p.message("q", strings.Repeat(string(rune('a'+i%26)), 1+i*37%2000))
			m.Persistent, m.CorrelationID = i%2 == 0, fmt.Sprint("correlation ", i)
			properties := []wire.Property{{Name: fmt.Sprint("number", i%10), Value: int32(i)}, {Name: "text", Value: fmt.Sprint("value ", i)}}
			m.Properties, _ = wire.AppendMap(nil, properties)
			want = append(want, describe(m.CorrelationID, string(m.Content), properties))
			p.write(m)
		}
		p.consume("q", 1, int32(len(want)))
		for i := range want {
			m := p.next().Message
			properties, err := wire.DecodeMap(m.Properties)
			if got := describe(m.CorrelationID, string(m.Content), properties); got != want[i] || err != nil {
				t.Fatalf("message %d: %.200s, %v, want %.200s", i, got, err, want[i])
			}
		}
	})
}
