//go:build simulation

package main

import (
	_ "unsafe" // for go:linkname

	"github.com/quorate/quorate/test/sim/internal/world"
)

// internal/testkit/overlay adds these functions to Go's runtime.

//go:linkname run runtime.simRun
func run(seed uint64, f func())

//go:linkname wait runtime.simWait
func wait()

//go:linkname enter runtime.simEnter
func enter(host int)

//go:linkname stop runtime.simStop
func stop(host int)

//go:linkname resume runtime.simContinue
func resume(host int)

//go:linkname heap runtime.simHeap
func heap() uint64

//go:linkname current runtime.simCurrent
func current() int

//go:linkname preempt runtime.simPreempt
func preempt(n uint64)

var control = world.Control{Wait: wait, Enter: enter, Stop: stop, Continue: resume, Heap: heap, Current: current, Preempt: preempt}
