package master

import (
	"bytes"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/storage/store"
)

// A patientLog keeps each batch that may be delayed until another batch follows. It has no timer.
type patientLog struct {
	*singleLog
	keeping sync.Mutex
	kept    []keptBatch
}

type keptBatch struct {
	data []byte
	done store.Completion
}

func (l *patientLog) Propose(data []byte, later bool, done store.Completion) {
	l.keeping.Lock()
	defer l.keeping.Unlock()
	if l.kept = append(l.kept, keptBatch{bytes.Clone(data), done}); later {
		return
	}
	for _, p := range l.kept {
		l.singleLog.Propose(p.data, false, p.done)
	}
	l.kept = nil
}

func TestNobodyWaitsForADelayedAcknowledgement(t *testing.T) {
	q := queueNamed("q")
	send := func(_, other *client, done func(error)) {
		if err := other.c.Send(broker.Producer{}, persistent(q, "2"), nil, done); err != nil {
			done(err)
		}
	}
	for name, c := range map[string]struct {
		request   func(consumer, other *client, done func(error))
		beforeAck bool
	}{
		"a later request of the consumer": {request: func(consumer, _ *client, done func(error)) { consumer.c.After(done) }},
		"a sender that finds no space":    {request: send},
		"a sender that is blocked":        {request: send, beforeAck: true},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.QueueMessages = 1 })}
			})
			r.st.SetLog(&patientLog{singleLog: r.log})
			consumer, other := r.connect("consumer"), r.connect("other")
			other.sends(q, 1, 1)
			consumer.subscribe(broker.Spec{Destination: q})
			d := consumer.expect("1")[0]
			answer := make(chan error, 1)
			request := func() {
				go c.request(consumer, other, func(err error) { answer <- err })
				synctest.Wait()
			}
			synctest.Wait()
			if c.beforeAck {
				request()
			}
			d.Sub.Settle(d.ID, d.ID, broker.Outcome{NoReply: true}, nil, nil)
			synctest.Wait()
			if !c.beforeAck {
				if r.depth(q) != 1 {
					t.Error("the acknowledgement has a flush of its own")
				}
				request()
			}
			if len(answer) == 0 {
				t.Error("the request waits for the delayed acknowledgement")
			} else if err := <-answer; err != nil {
				t.Error(err)
			}
		})
	}
}
