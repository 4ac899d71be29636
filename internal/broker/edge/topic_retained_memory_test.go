package edge_test

import (
	"bytes"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker/master"
)

func TestSubscribersShareALargeRetainedBodyWithinTheBudget(t *testing.T) {
	for name, stage := range map[string]budget.Stage{"master": budget.Load, "edge": budget.Relay} {
		simulate(t, name, func(t *testing.T) {
			var cfg master.Config
			cfg.Limits.Budget = budget.New(0) // the master and its edges share it
			k := newCluster(t, cfg)
			large := bytes.Repeat([]byte("x"), budget.FreeInput+1)
			for name, body := range map[string][]byte{"a": []byte("a"), "b": large, "c": []byte("c")} {
				m := stored(topic(name), name).With("ActiveMQ.Retain", true)
				m.Body = body
				k.connect(k.a, "").send(nil, m)
			}
			read := func(c *client) chan []byte {
				bodies := make(chan []byte, 3)
				go func() {
					for m, err := range c.Retained(topic(">")) {
						if err != nil {
							close(bodies)
							return
						}
						bodies <- m.Body
					}
				}()
				if synctest.Wait(); len(bodies) != 1 || string(<-bodies) != "a" {
					t.Fatal("without memory, exactly the first small message must arrive")
				}
				return bodies
			}
			other := cfg.Limits.Budget.Hold(stage, nil)
			check(t, other.Resize(1))
			leaving := k.connect(k.a, "")
			read(leaving)
			one, two := read(k.connect(k.a, "")), read(k.connect(k.a, ""))
			go leaving.Conn.Close()
			synctest.Wait()
			other.Release()
			if x, y := await(t, one), await(t, two); !bytes.Equal(x, large) || &x[0] != &y[0] {
				t.Error("the subscribers do not share the large body")
			}
			if string(await(t, one)) != "c" || string(await(t, two)) != "c" {
				t.Error("the message after the large one is missing")
			}
		})
	}
}
