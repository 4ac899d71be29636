package message

import (
	"fmt"
	"testing"
)

func TestNamesOf(t *testing.T) {
	const traceID = "4bf92f3577b34da6a3ce929d0e0e4736"
	amqp := full().With(TraceParent, "00-"+traceID+"-00f067aa0ba902b7-01")
	amqp.Native = &Native{ID: "ID:own", Before: []byte("b")}
	for want, m := range map[string]*Message{
		"{ID:1   }":                                      {ID: "ID:1", Destination: Destination{Queue, "q"}},
		"{ID:host-1-2-3:4:5  c-1 }":                      full(),
		"{ID:copy-1 ID:host-1-2-3:4:5 c-1 }":             full().WithIdentity("ID:copy-1"),
		"{ID:host-1-2-3:4:5 ID:own c-1 " + traceID + "}": amqp,
	} {
		header := m.AppendHeader(nil)
		if got := fmt.Sprintf("%s", NamesOf(header)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if n := testing.AllocsPerRun(10, func() { NamesOf(header) }); n != 0 {
			t.Errorf("%s takes %v allocations", want, n)
		}
		for n := range header { // the broker's own records are no messages
			NamesOf(header[n:])
			NamesOf(header[:n])
		}
	}
}
