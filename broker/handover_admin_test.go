package broker

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/quorate/quorate/message"
)

// A purge, removal or move after the export would report success, although the next master imports
// the messages.
func TestHandoverRefusesLateOperations(t *testing.T) {
	r := newRig(t, nil)
	q := queueNamed("q")
	r.connect("").sendVolatile(q, "kept")
	r.export()
	if _, err := r.b.Move(t.Context(), "q", Selection{}, queueNamed("target")); err == nil {
		t.Error("a move has succeeded after the export")
	}
	if _, err := r.b.Remove(t.Context(), "q", Selection{}); err == nil {
		t.Error("a removal has succeeded after the export")
	}
	if err := r.b.Purge(t.Context(), "q"); err == nil {
		t.Error("a purge has succeeded after the export")
	}
	r.failover()
	b := r.connect("")
	b.subscribe(Spec{Destination: queueNamed("target")})
	b.subscribe(Spec{Destination: q})
	b.expect("kept")
	b.nothing(r)
}

// A move that is running at the export leaves each message in exactly one queue.
func TestHandoverDuringMove(t *testing.T) {
	const n = 2*bulkStepSize + 1
	r := newRig(t, nil)
	q, target, a := queueNamed("q"), queueNamed("target"), r.connect("")
	for i := range n {
		a.sendVolatile(q, fmt.Sprint(i))
	}
	running, sealed := make(chan struct{}), make(chan struct{})
	pause := sync.OnceFunc(func() {
		close(running)
		<-sealed
	})
	var tasks sync.WaitGroup
	var change Change
	var moveErr error
	tasks.Go(func() {
		master := r.b.current()
		change, moveErr = master.runMove(context.Background(), "move", Selection{}, &bulkOp{box: r.queueBox("q"), reason: ReasonMoved, to: func(ctx context.Context, m *message.Message) (*outgoing, error) {
			pause()
			return forwardTo(master, "move", target)(ctx, m)
		}})
	})
	await(t, running)
	old := r.b.current()
	tasks.Go(func() {
		defer close(sealed)
		for !old.handover.sealed.Load() && t.Context().Err() == nil {
			_ = old.syncShards(t.Context()) // only paces the loop
		}
	})
	report := r.export()
	tasks.Wait()
	if moveErr == nil || change.Done == 0 || report.Discarded != 0 {
		t.Errorf("the move returned %+v, %v, and the report is %+v", change, moveErr, report)
	}
	r.failover()
	for d, bodies := range map[message.Destination][2]int{target: {0, change.Done}, q: {change.Done, n}} {
		b := r.connect("")
		b.subscribe(Spec{Destination: d, Prefetch: 10})
		for i := bodies[0]; i < bodies[1]; i++ {
			ack(t, b.expect(fmt.Sprint(i))[0], false)
		}
		b.nothing(r)
	}
}
