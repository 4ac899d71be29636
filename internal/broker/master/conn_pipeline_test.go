package master

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/storage/store"
)

// A failed send releases its in-flight bytes. This includes a non-persistent message that follows a
// refused one, with or without a transaction.
func TestRefusedSendsReleaseInFlightBytes(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	q := queueNamed("q")
	a.sends(q, 1, 1)
	tx, err := a.c.Begin()
	if err != nil {
		t.Fatal(err)
	}
	a.send(volatileMessage(q, "in a transaction"), tx)

	resume := r.log.pause()
	done := make(chan error, 3)
	report := func(err error) { done <- err }
	if err := a.c.Send(broker.Producer{}, persistent(q, "2"), nil, report); err != nil {
		t.Fatal(err)
	}
	if err := a.c.Send(broker.Producer{}, volatileMessage(q, "3"), nil, report); err != nil {
		t.Fatal(err)
	}
	tx.Commit(report)
	r.log.failWith(store.ErrRefused)
	resume()
	for range 3 {
		wantKind(t, await(t, done), broker.KindNotMaster)
	}
	r.log.failWith(nil)
	r.quiet()
	if n := r.b.Usage().InFlight; n != 0 {
		t.Fatalf("%d in-flight bytes were not released", n)
	}
}

// The non-persistent messages of a transaction count as in flight until their shard has handled
// them.
func TestTransactionStaysAdmittedUntilItsShardHasIt(t *testing.T) {
	r := newRig(t, nil)
	a := r.connect("")
	q := queueNamed("q")
	a.sends(q, 1, 1)
	busy, free := make(chan struct{}), make(chan struct{})
	box := r.b.current().registry.queues["q"]
	box.shard.inbox.post(event{kind: evFunc, call: func() { close(busy); <-free }})
	await(t, busy)
	tx, err := a.c.Begin()
	if err != nil {
		t.Fatal(err)
	}
	a.send(volatileMessage(q, "2"), tx)
	if err := wait(t, tx.Commit); err != nil {
		t.Fatal(err)
	}
	if r.b.Usage().InFlight == 0 {
		t.Error("no bytes are in flight although the shard has not handled the message")
	}
	close(free)
	r.quiet()
	if n := r.b.Usage().InFlight; n != 0 {
		t.Errorf("%d in-flight bytes were not released", n)
	}
}

// A non-persistent message keeps its position between two persistent messages, even if another
// goroutine is running the connection's callbacks when the first persistent message is applied
// [S2].
func TestOrderAcrossKindsWhileAnotherCompletes(t *testing.T) {
	r := newRig(t, nil)
	a, b := r.connect(""), r.connect("")
	q := queueNamed("q")
	a.sends(q, 0, 0)
	r.quiet() // otherwise the log's goroutine may still be draining the pipeline, and would run the blocking callback
	busy, free := make(chan struct{}), make(chan struct{})
	go a.local().submit(&op{name: "busy", done: func(error) { close(busy); <-free }})
	await(t, busy)
	done := make(chan error, 3)
	for i, m := range []string{"1", "2", "3"} {
		msg := persistent(q, m)
		msg.Persistent = i != 1
		if err := a.c.Send(broker.Producer{}, msg, nil, func(err error) { done <- err }); err != nil {
			t.Fatal(err)
		}
	}
	r.quiet()
	close(free)
	for range 3 {
		if err := await(t, done); err != nil {
			t.Fatal(err)
		}
	}
	b.subscribe(broker.Spec{Destination: q})
	b.expect("0", "1", "2", "3")
}

// One goroutine runs the callback of a request while another applies the effect of the next one.
func TestCallbackFollowsItsEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, endCallback, endEffect := &localConn{}, make(chan struct{}), make(chan struct{})
		var confirmed atomic.Bool
		go c.submit(&op{done: func(error) { <-endCallback }})
		synctest.Wait()
		go c.submit(&op{local: func() { <-endEffect }, done: func(error) { confirmed.Store(true) }})
		synctest.Wait()
		close(endCallback)
		if synctest.Wait(); confirmed.Load() {
			t.Error("the request is confirmed before its effect")
		}
		close(endEffect)
		if synctest.Wait(); !confirmed.Load() {
			t.Error("the request is not confirmed")
		}
	})
}
