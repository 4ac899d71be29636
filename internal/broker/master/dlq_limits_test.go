package master

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
)

func TestSubscriptionNamesLeaveHalfOfTheDestinations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Limits.Quotas = &limits.Quotas{Destinations: 10}
			c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.DeadLetter.Kind, p.DeadLetter.PerDurable = policy.DeadLetterIndividual, true })}
		})
		o, topic := r.connect("c"), topicNamed("t")
		for i := range 20 {
			sub := o.subscribe(broker.Spec{Destination: topic, DurableName: fmt.Sprint(i)})
			o.send(persistent(topic, "x"), nil)
			reject(await(t, o.got), nil)
			synctest.Wait()
			r.must(wait(t, sub.Close))
		}
		r.must(o.c.Create(queueNamed("orders")))
		if common, shared := r.depth(queueNamed("ActiveMQ.DLQ.Topic.Quorate.Overflow")), r.depth(sharedDLQ); common == 0 || shared != 0 {
			t.Errorf("the overflow queue has %d dead letters, and the shared queue %d", common, shared)
		}
	})
}

func TestOneUsersDeadLetterQueuesLeaveDestinationsForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Limits.Quotas = &limits.Quotas{Destinations: 10, UserDestinations: limits.PerUser{Default: 2}}
			c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.DeadLetter.Kind = policy.DeadLetterIndividual })}
		})
		o, rounds := r.connectAs(broker.ConnInfo{User: "ann"}), 0
		for ; rounds < 20 && o.c.Create(queueNamed(fmt.Sprint(rounds))) == nil; rounds++ {
			q := queueNamed(fmt.Sprint(rounds))
			sub := o.subscribe(broker.Spec{Destination: q})
			o.send(persistent(q, "x"), nil)
			reject(await(t, o.got), nil)
			synctest.Wait()
			r.must(wait(t, sub.Close))
			r.must(r.b.Delete(t.Context(), q.Name))
			if n := r.depth(queueNamed("ActiveMQ.DLQ.Queue." + q.Name)); n != 1 {
				t.Fatalf("the dead letter queue of %s has %d messages", q, n)
			}
		}
		if rounds != 6 { // four below the half, and the user's two
			t.Errorf("the user has caused %d dead letter queues", rounds)
		}
		r.must(r.connectAs(broker.ConnInfo{User: "bob"}).c.Create(queueNamed("orders")))
	})
}

func TestDeadLetterQueuesWithoutACountedSourceAreBounded(t *testing.T) {
	for name, fail := range map[string]func(r *rig, o *client){
		"dead letter queue": func(r *rig, o *client) {
			for i := range 20 {
				q := queueNamed(strings.Repeat("ActiveMQ.DLQ.Queue.", i) + "a")
				if _, exists := r.b.Destination(q); i > 0 && !exists {
					return
				}
				o.subscribe(broker.Spec{Destination: q, Selector: "dlqDeliveryFailureCause IS NULL"})
				o.send(persistent(q, "x"), nil)
				reject(await(r.t, o.got), nil)
				synctest.Wait()
			}
		},
		"dead letter topic": func(r *rig, o *client) {
			o.subscribe(broker.Spec{Destination: topicNamed("DLT.>"), DurableName: "s"})
			for i := range 5 {
				d := topicNamed(fmt.Sprint("DLT.", i))
				_, err := r.b.current().registry.topic(createDLQOp, d)
				r.must(err)
				o.send(persistent(d, "x"), nil)
			}
			for range 5 {
				reject(await(r.t, o.got), nil)
				synctest.Wait()
			}
		},
		"evicted topic": func(r *rig, o *client) {
			o.subscribe(broker.Spec{Destination: topicNamed("t.>"), DurableName: "s"})
			for i := range 20 {
				o.send(persistent(topicNamed(fmt.Sprint("t.", i)), "x"), nil)
				advance(2 * idleTopicAge)
			}
			for range 20 {
				reject(await(r.t, o.got), nil)
				synctest.Wait()
			}
		},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Limits.Quotas = &limits.Quotas{Destinations: 12, UserDestinations: limits.PerUser{Default: 2}}
				c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.DeadLetter.Kind = policy.DeadLetterIndividual })}
				c.Policies.Entries = []policy.Entry{{Pattern: "other", Policy: policyWith(func(p *policy.Policy) {
					p.DeadLetter.Kind, p.DeadLetter.TopicForQueues, p.DeadLetter.QueuePrefix = policy.DeadLetterIndividual, true, "DLT."
				})}}
			})
			fail(r, r.connectAs(broker.ConnInfo{User: "ann", ClientID: "ann"}))
			r.must(r.connectAs(broker.ConnInfo{User: "bob"}).c.Create(queueNamed("orders")))
			if r.depth(queueNamed("ActiveMQ.DLQ.Queue.Quorate.Overflow"))+r.depth(queueNamed("ActiveMQ.DLQ.Topic.Quorate.Overflow")) == 0 {
				t.Error("no dead letter is in an overflow queue")
			}
		})
	}
}

func TestDeadLetterTopicKeepsItsNameAmongManyDestinations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Limits.Quotas = &limits.Quotas{Destinations: 2}
			c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) {
				p.DeadLetter.Kind, p.DeadLetter.PerDurable, p.DeadLetter.TopicForTopics = policy.DeadLetterIndividual, true, true
			})}
		})
		o, reader := r.connect("c"), r.connect("reader")
		reader.subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.DLQ.Topic.t.>"), DurableName: "s"})
		o.subscribe(broker.Spec{Destination: topicNamed("t"), DurableName: "s"})
		o.send(persistent(topicNamed("t"), "x"), nil)
		reject(await(t, o.got), nil)
		reader.expect("x")
	})
}
