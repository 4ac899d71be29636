package duplex

import (
	"context"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"time"
)

// sharedCode matches the functions of the broker, whose state all connections share.
var sharedCode = regexp.MustCompile(`^github\.com/quorate/quorate/internal/broker[./]`)

// endAfterPanic handles the panic p of a reader or the writer, and returns it as an error. The deferred function that
// has recovered p calls it.
//
// A panic of the protocol closes only the connection, because a stored message that an encoder cannot handle would
// otherwise end each master in turn. A panic that has interrupted shared code ends the process, so that another node takes
// over: that code may have left a lock held or a change incomplete. A panic that has left the connection's lock held also
// ends the process, because the broker takes that lock for each delivery.
func (c *Conn[T]) endAfterPanic(p any) error {
	cause := fmt.Errorf("internal error: a goroutine of the connection panicked: %v\n%s", p, debug.Stack())
	crash := func() { panic(cause) } // runs on another goroutine, where no server recovers it
	if inSharedCode() {
		go crash()
		select {}
	}
	stuck := time.AfterFunc(finalWriteTimeout, crash)
	c.Because(cause)
	stuck.Stop()
	c.End(cause)
	return cause
}

// inSharedCode reports whether the stack, which still has the calls that a panic has interrupted, includes sharedCode.
func inSharedCode() bool {
	calls := make([]uintptr, 64)
	n := runtime.Callers(0, calls)
	for ; n == len(calls); n = runtime.Callers(0, calls) {
		calls = make([]uintptr, 2*n)
	}
	for frames := runtime.CallersFrames(calls[:n]); ; {
		f, more := frames.Next()
		if shared := sharedCode.MatchString(f.Function); shared || !more {
			return shared
		}
	}
}

// EndWith closes the connection when ctx ends. The handler defers the result, which passes a panic to endAfterPanic,
// and then to the server for its log.
func (c *Conn[T]) EndWith(ctx context.Context) (returned func()) {
	stop := context.AfterFunc(ctx, func() { c.End(nil) })
	return func() {
		stop()
		if p := recover(); p != nil {
			_ = c.endAfterPanic(p)            // the server logs p
			context.AfterFunc(ctx, c.CleanUp) // the log line must not wait for the other goroutines
			panic(p)
		}
	}
}

// survivePanic passes a panic to endAfterPanic, logs it and sets err. The goroutines that no server has started defer it.
func (c *Conn[T]) survivePanic(err *error) {
	log, ok := c.conn.(faultLog)
	if !ok { // nothing would report the panic
		return
	}
	if p := recover(); p != nil {
		*err = c.endAfterPanic(p)
		log.Fault(*err)
	}
}
