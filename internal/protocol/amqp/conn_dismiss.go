package amqp

import (
	"context"

	"github.com/quorate/quorate/internal/protocol/duplex"
)

// dismiss disconnects the client for a planned reason. It sends no Close, because Proton for Python
// stops reading after a Close, and then reconnects only when a write fails or its idle timeout expires.
func (c *connection) dismiss(ctx context.Context, _ duplex.Departure) {
	c.bc.PrepareDisconnect(ctx)
	c.Quiesce(ctx)
	c.Part(ctx, nil)
}

// execute processes a complete message. During a planned disconnect, it ignores a message whose
// outcome could not be sent. The client sends that message again on its next connection. The session's later
// dispositions are ignored too, because they could consume the input of that message.
func (p *producer) execute(in *incoming) {
	c := p.s.c
	if !in.settled {
		if in.awaited = c.Accept(); !in.awaited {
			p.s.skipped.Store(true)
			in.tx.markRollbackOnly(errIncomplete)
			in.tx.finishWork(c)
			return
		}
	}
	p.process(in)
}
