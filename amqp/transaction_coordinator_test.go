package amqp

import (
	"testing"

	"github.com/quorate/quorate/amqp/wire"
	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/limits"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestLinksToTheCoordinatorAreLimited(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, broker.Config{}, withoutSASL)
		p := open(t, address, "a")
		p.produce(1000, "q") // links other than control links do not count toward the limit
		for handle := range uint32(limits.AMQPCoordinators) {
			p.declare(handle)
		}
		p.write(&wire.Attach{Name: "tx", Handle: 2000, Role: wire.RoleSender, Source: &wire.Source{}, Coordinator: &wire.Coordinator{}})
		if end := want[*wire.End](p); end.Error == nil || end.Error.Condition != wire.ResourceLimitExceeded {
			t.Errorf("the session ended with %v", end.Error)
		}
	})
}
