package amqp

import (
	"errors"
	"io"
	"os"
	"testing"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// FuzzConnection sends arbitrary bytes after login, and checks that the broker closes the connection
// when the client disconnects.
func FuzzConnection(f *testing.F) {
	frames := func(all ...wire.Composite) (b []byte) {
		for _, x := range all {
			b = wire.AppendFrame(b, 0, x, nil)
		}
		return b
	}
	produce := &wire.Attach{Name: "p", Role: wire.RoleSender, Source: &wire.Source{}, Target: &wire.Target{Address: wire.Some("q")}}
	consume := &wire.Attach{Name: "c", Handle: 1, Role: wire.RoleReceiver, Source: &wire.Source{Address: wire.Some("q")}}
	credit := &wire.Flow{Handle: wire.Some[uint32](1), LinkCredit: wire.Some[uint32](3), IncomingWindow: 5}
	transfer := wire.AppendFrame(nil, 0, &wire.Transfer{DeliveryID: wire.Some[uint32](0)}, text("x"))
	f.Add(append(frames(produce), transfer...))
	f.Add(append(frames(consume, credit, produce), transfer...))
	f.Add(frames(consume, credit, &wire.Disposition{Role: wire.RoleReceiver, Last: wire.Some[uint32](1<<32 - 1), Settled: true, State: &wire.Released{}}, &wire.Detach{Handle: 1, Closed: true}))
	f.Add(frames(&wire.Attach{Name: "t", Role: wire.RoleSender, Coordinator: &wire.Coordinator{}}, &wire.End{}, &wire.Begin{}, &wire.Close{}))
	f.Add(frames(&wire.Attach{Name: "d", Role: wire.RoleReceiver, Source: &wire.Source{Dynamic: true}}, &wire.Attach{Name: "n", Handle: 2, Role: wire.RoleReceiver}))
	f.Fuzz(func(t *testing.T, data []byte) {
		solo.Test(t, func(t *testing.T) {
			_, address := serve(t, master.Config{}, withoutSASL)
			p := dial(t, address)
			p.raw([]byte(wire.ProtocolAMQP))
			p.write(&wire.Open{ContainerID: "c"})
			p.write(&wire.Begin{IncomingWindow: 10})
			_, _ = p.conn.Write(data)
			_ = p.conn.CloseWrite()
			if _, err := io.Copy(io.Discard, p.conn); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Error("the broker kept the connection open after the client disconnected")
			}
		})
	})
}
