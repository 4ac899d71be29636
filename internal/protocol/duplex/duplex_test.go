package duplex

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
)

func TestPanicOfAHandlerClosesTheBrokersSide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTextConn(t)
		func() { // like transport.Server
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			defer func() { _ = recover() }()
			defer c.EndWith(ctx)()
			panic("a fault of the protocol")
		}()
		if synctest.Wait(); c.hungUp.Load() == 0 {
			t.Error("the broker still holds the connection")
		}
	})
}

func TestPanicClosesOnlyItsConnection(t *testing.T) {
	for name, cause := range map[string]func(*testing.T, *textConn){
		"writer":        func(_ *testing.T, c *textConn) { c.Push("panic") },
		"second reader": func(t *testing.T, c *textConn) { c.send(t, "blocked!", "panic") },
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newTextConn(t)
			defer close(c.unblock)
			cause(t, c)
			<-c.Over
			if synctest.Wait(); c.hungUp.Load() == 0 || !strings.Contains(c.Cause().Error(), "a fault of the protocol") {
				t.Errorf("%s: the broker's side was closed %d times, with the cause %v", name, c.hungUp.Load(), c.Cause())
			}
		})
	}
}

func TestPanicOfAConversionReturnsItsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, b := newTextConn(t), budget.New(0)
		c.SetBudget(b)
		func() { // like the writer
			defer c.survivePanic(new(error))
			_, _ = c.Reserve(func(h *budget.Hold) error {
				_ = h.Resize(1)
				panic("a fault of the conversion")
			})
		}()
		c.End(nil)
		c.CleanUp()
		if b.Hold(budget.Convert, c.Over).Resize(1) != nil {
			t.Error("the conversions of other clients must wait")
		}
	})
}

func TestPanicThatMayLeaveALockHeldEndsTheProcess(t *testing.T) {
	const variable = "QUORATE_TEST_PANIC"
	cases := map[string]func(*textConn){
		"handler in the broker": func(c *textConn) {
			defer c.EndWith(context.Background())()
			new(broker.Client).Budget() // it has no host
		},
		"writer in the broker": func(c *textConn) {
			defer c.survivePanic(new(error))
			new(broker.Client).Budget() // it has no host
		},
	}
	if cause := cases[os.Getenv(variable)]; cause != nil {
		defer func() { _ = recover() }() // like transport.Server
		cause(newTextConn(t))
		return
	}
	for name := range cases {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), variable+"="+name)
		if out, err := child.CombinedOutput(); err == nil || !strings.Contains(string(out), "panic: internal error") {
			t.Errorf("%s: the process ended with %v and the output %s", name, err, out)
		}
	}
}
