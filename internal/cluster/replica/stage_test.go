package replica

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// No request is lost, no two goroutines run one stage, and a stage that hangs holds up neither the others nor a lender.
func TestStages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n Node
		n.initStages()
		s, disk := &n.stages, make(chan struct{})
		var requested atomic.Int64
		var stepped, written, applied int64 // the race detector checks that the stages order their rounds
		var toWrite, toApply atomic.Int64
		s.loop.round = func() (_, _ *stage) {
			stepped = requested.Load()
			toWrite.Store(stepped)
			toApply.Store(stepped)
			return &s.writer, &s.applier
		}
		s.writer.round = func() (_, _ *stage) {
			<-disk
			written = toWrite.Load()
			return nil, nil
		}
		s.applier.round = func() (_, _ *stage) {
			applied = toApply.Load()
			return nil, nil
		}
		s.start()
		var wg sync.WaitGroup
		for _, request := range []func(){s.loop.lend, s.loop.lend, s.loop.wake} {
			wg.Go(func() {
				for range 1000 {
					requested.Add(1)
					request()
				}
			})
		}
		wg.Wait()
		synctest.Wait()
		if stepped != 3000 || applied != 3000 || written != 0 {
			t.Errorf("while the disk hangs: stepped %d, applied %d, written %d", stepped, applied, written)
		}
		close(disk)
		if synctest.Wait(); written != 3000 {
			t.Errorf("written %d", written)
		}
		for _, one := range []*stage{&s.writer, &s.loop, &s.applier} {
			one.end()
		}
		requested.Add(1)
		if s.loop.lend(); stepped != 3000 {
			t.Error("a stage has run after its end")
		}
	})
}

// A worker may have passed its check of the stage just before the request to end arrives.
func TestRoundDoesNotUseUpTheEnd(t *testing.T) {
	s := &stage{round: func() (first, second *stage) { return nil, nil }}
	s.claim()
	s.ending.Store(true)
	s.wake()
	if s.step() != s {
		t.Error("the stage is idle, so no worker will end it")
	}
}
