package master

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
)

// The permission for one name is not enough to write to a wildcard, or to read its queue.
func TestWildcardNameNeedsPermissionForAllMatches(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		p, root := c.Access().Permissions, []string{"root"}
		p.Entries = append(p.Entries, access.Entry{Kind: access.Queue, Pattern: ">", Read: root, Write: root, Admin: root})
	})
	user, root, all := r.login("rwa"), r.login("root"), queueNamed("*.a")
	wantKind(t, user.trySend(persistent(all, "0"), nil), broker.KindSecurity)
	root.sends(all, 1, 1)
	user.subscribe(broker.Spec{Destination: all})
	user.subscribe(broker.Spec{Destination: queueNamed("t.a")})
	r.quiet()
	root.subscribe(broker.Spec{Destination: queueNamed("t.a")})
	root.expect("1")
}

// The rules of a consumer queue respect the limits of their targets.
func TestForwardedCopyMeetsQueueLimit(t *testing.T) {
	consumer := queueNamed("Consumer.A.VirtualTopic.T")
	r := newRig(t, func(c *Config) {
		c.Destinations = []message.Destination{consumer}
		c.Virtual.Composites = []policy.Composite{{Destination: consumer, ForwardOnly: true, Forward: []policy.Forward{{Destination: queueNamed("q")}}}}
		c.Policies.Default = &policy.Entry{Policy: policyWith(func(p *policy.Policy) { p.QueueMessages, p.ProducerFlowControl = 1, false })}
	})
	a := r.connect("")
	a.sends(topicNamed("VirtualTopic.T"), 1, 1)
	wantKind(t, a.trySend(persistent(topicNamed("VirtualTopic.T"), "2"), nil), broker.KindResourceLimit)
}

// A salvage knows where a message was sent, but not the topic through which it reached a wildcard subscription.
func TestImportOfAForwardedCopy(t *testing.T) {
	r := newRig(t, func(c *Config) {
		c.Virtual.Composites = []policy.Composite{{Destination: queueNamed("in"), Forward: []policy.Forward{{Destination: topicNamed("t.a")}}}}
	})
	a := r.connect("a")
	sub := a.subscribe(broker.Spec{Destination: topicNamed("t.>"), DurableName: "s"})
	wantKind(t, a.c.SendTo(sub, persistent(queueNamed("other"), "0"), 0, nil, nil), broker.KindInvalidDestination)
	r.must(wait(t, func(done func(error)) { r.must(a.c.SendTo(sub, persistent(queueNamed("in"), "1"), 0, nil, done)) }))
	if got := a.expect("1")[0].Destination; got != topicNamed("t.a") {
		t.Errorf("delivered from %s, want t.a", got)
	}
}

// A consumer queue that the producer's list names reports the list, and not its virtual topic.
func TestListedConsumerQueueReportsTheList(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Virtual.Mirror = &policy.Mirror{Prefix: "M."} })
	a, list := r.connect(""), topicNamed("VirtualTopic.T,queue://Consumer.A.VirtualTopic.T")
	a.sends(list, 1, 1)
	a.subscribe(broker.Spec{Destination: queueNamed("Consumer.A.VirtualTopic.T")})
	if got := a.expect("1")[0].Original(); got != list {
		t.Errorf("the original destination is %s", got)
	}
}

func TestWildcardSendDoesNotBypassMirrors(t *testing.T) {
	mirror := func(c *Config) { c.Virtual.Mirror = &policy.Mirror{Postfix: ".audit"} }
	a := newRig(t, mirror).connect("")
	a.subscribe(broker.Spec{Destination: topicNamed("t.a.audit")})
	for _, to := range []string{"t.*", "q,t.>"} {
		a.sends(queueNamed(to), 1, 1)
		a.expect("1")
	}
	// t.>.audit would also reach topics that are no mirrors.
	user := newRig(t, func(c *Config) { withPermissions(c); mirror(c) }).login("rwa")
	wantKind(t, user.trySend(persistent(queueNamed("t.>"), "0"), nil), broker.KindInvalidDestination)
	user.sends(queueNamed("t.*"), 1, 1)
}

// The mirror copy names the message's topic, and does not return to the queues of that topic.
func TestMirrorOfWildcardConsumerQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const prefix = "VirtualTopic.Mirror."
		r := newRig(t, func(c *Config) { c.Virtual.Mirror = &policy.Mirror{Prefix: prefix} })
		a, audit, sibling := r.connect(""), r.connect(""), r.connect("")
		a.subscribe(broker.Spec{Destination: queueNamed("Consumer.A.VirtualTopic.>")})
		a.subscribe(broker.Spec{Destination: queueNamed("Consumer.B.VirtualTopic.>")})
		audit.subscribe(broker.Spec{Destination: queueNamed("Consumer.Audit." + prefix + "Consumer.A.VirtualTopic.Secret.>")})
		sibling.subscribe(broker.Spec{Destination: topicNamed(prefix + "Consumer.A.VirtualTopic.Public")})
		a.sends(topicNamed("VirtualTopic.Secret"), 1, 1)
		for _, d := range a.expect("1", "1") {
			if d.Original().Name != "VirtualTopic.Secret" {
				t.Errorf("the copy in %s comes from %s", d.Destination, d.Original())
			}
		}
		audit.expect("1")
		synctest.Wait()
		sibling.nothing(r)
	})
}

// The rule for the consumer queue of one topic does not divert other topics from a wildcard queue.
func TestRuleOfConsumerQueueIgnoresOtherTopics(t *testing.T) {
	all := queueNamed("Consumer.A.VirtualTopic.>")
	r := newRig(t, func(c *Config) {
		c.Virtual.Composites = []policy.Composite{{Destination: queueNamed("Consumer.A.VirtualTopic.Public"), ForwardOnly: true, Forward: []policy.Forward{{Destination: queueNamed("public")}}}}
	})
	a := r.connect("")
	a.subscribe(broker.Spec{Destination: all})
	a.sends(topicNamed("VirtualTopic.Secret"), 1, 1)
	a.sends(topicNamed("VirtualTopic.Public,VirtualTopic.Secret"), 2, 2)
	r.wantBodies("public", "2")
	r.wantBodies(all.Name, "1", "2")
}

// A suffix after ">" names a queue that neither collects copies nor feeds the original consumers.
func TestDeadLetterQueueOfWildcardQueueStaysApart(t *testing.T) {
	for _, c := range []struct {
		to         message.Destination
		from, dead string
	}{
		{topicNamed("VirtualTopic.T"), "Consumer.A.VirtualTopic.>", "Consumer.A.VirtualTopic.>.DLQ"},
		{queueNamed("orders.>"), "orders.*", "orders.>.DLQ"},
	} {
		t.Run(c.dead, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, withPolicy(func(p *policy.Policy) {
					p.DeadLetter.Kind, p.DeadLetter.QueuePrefix, p.DeadLetter.QueueSuffix = policy.DeadLetterIndividual, "", ".DLQ"
				}))
				a := r.connect("")
				a.subscribe(broker.Spec{Destination: queueNamed(c.from)})
				a.sends(c.to, 1, 1)
				r.settleAs(a.expect("1")[0], broker.Outcome{Result: broker.Poisoned})
				r.untilDepth(c.dead, func(n uint64) bool { return n == 1 })
				a.sends(c.to, 2, 2)
				a.expect("2")
				a.nothing(r)
				r.wantBodies(c.dead, "1")
			})
		})
	}
}

func TestWildcardSendDoesNotBypassPolicies(t *testing.T) {
	e := policy.Entry{Kind: message.Queue, Pattern: "orders.eu.>", Interceptor: policy.Interceptor{ForcePersistent: true},
		Policy: policyWith(func(p *policy.Policy) {
			p.QueueMessages, p.Overflow, p.ProducerFlowControl = 1, policy.OverflowDropOldest, false
		})}
	r := newRig(t, func(c *Config) { c.Policies.Entries = []policy.Entry{e} })
	a, m := r.connect(""), persistent(queueNamed("orders.*"), "1")
	m.Persistent = false
	if err := a.trySend(m, nil); err != nil {
		t.Fatal(err)
	}
	wantKind(t, a.trySend(persistent(m.Destination, "2"), nil), broker.KindResourceLimit)
	a.sends(queueNamed("orders.us.*"), 1, 2)
	a.subscribe(broker.Spec{Destination: queueNamed("orders.eu")})
	if !a.expect("1")[0].Message.Persistent {
		t.Error("the message has bypassed the interceptor")
	}
}

func TestRefusedWildcardCannotBeScheduled(t *testing.T) {
	a := newRig(t, func(c *Config) { c.Virtual.Mirror = &policy.Mirror{Postfix: "-audit"} }).connect("")
	wantKind(t, a.trySend(persistent(queueNamed("orders.*"), "0").With(propDelay, int64(60000)), nil), broker.KindInvalidDestination)
}

// The permission for topics does not extend to queues that no virtual topic feeds.
func TestWildcardTopicReachesOnlyConsumerQueues(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withPermissions(c)
		c.Destinations = []message.Destination{queueNamed("hidden.for.t.virtual"), queueNamed("hidden.for.t.other")}
	})
	r.login("rwa").sends(topicNamed("t.*"), 1, 1)
	r.wantBodies("hidden.for.t.virtual", "1")
	r.wantBodies("hidden.for.t.other")
}

func TestDeadLettersOfWildcardQueueReachNoSibling(t *testing.T) {
	for _, named := range []func(string) message.Destination{topicNamed, queueNamed} {
		sibling := named("t.dead.hidden.public")
		t.Run(sibling.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, func(c *Config) {
					withPermissions(c)
					withPolicy(func(p *policy.Policy) {
						p.DeadLetter.Kind, p.DeadLetter.QueuePrefix, p.DeadLetter.TopicForQueues = policy.DeadLetterIndividual, "t.dead.", sibling.Kind.IsTopic()
					})(c)
					c.Virtual.Composites = []policy.Composite{{Destination: queueNamed(sibling.Name), Forward: []policy.Forward{{Destination: topicNamed(sibling.Name)}}}}
				})
				root, user := r.login("root"), r.login("rwa")
				user.subscribe(broker.Spec{Destination: topicNamed(sibling.Name)})
				root.subscribe(broker.Spec{Destination: named("t.dead.hidden.>")})
				root.subscribe(broker.Spec{Destination: queueNamed("hidden.>")})
				root.sends(queueNamed("hidden.>"), 1, 1)
				r.settleAs(root.expect("1")[0], broker.Outcome{Result: broker.Poisoned})
				root.expect("1")
				user.nothing(r)
			})
		})
	}
}

func TestAdvisoryCountsWhatItKeeps(t *testing.T) {
	a := newRig(t, withPolicy(func(p *policy.Policy) { p.Advise.Delivery = true })).connect("")
	a.subscribe(broker.Spec{Destination: topicNamed("ActiveMQ.Advisory.MessageDelivered.>")})
	if err := a.trySend(persistent(queueNamed("q"), "body").With("large", make([]byte, 10000)), nil); err != nil {
		t.Fatal(err)
	}
	if m := a.expect("")[0].Message; m.Size() < 10000 || m.Attached.(*broker.Advisory).Message.Body != nil {
		t.Errorf("the advisory counts %d bytes, and keeps the body %q", m.Size(), m.Attached.(*broker.Advisory).Message.Body)
	}
}

// withFilter forwards the selected messages of t.in to the queue t.out.
func withFilter(c *Config, selector string) {
	c.Virtual.Composites = []policy.Composite{{Destination: queueNamed("t.in"), ForwardOnly: true, Forward: []policy.Forward{{Destination: queueNamed("t.all")}, {Destination: queueNamed("t.out"), Selector: selector}}}}
}

func TestFilterOfMissingTargetSeesForcedPersistence(t *testing.T) {
	r := newRig(t, func(c *Config) {
		withFilter(c, "JMSDeliveryMode = 'PERSISTENT'")
		c.Policies.Default = &policy.Entry{Policy: policy.Default(), Interceptor: policy.Interceptor{ForcePersistent: true}}
	})
	r.connect("").send(volatileMessage(queueNamed("t.in"), "1"), nil)
	r.wantBodies("t.out", "1")
}

func TestScheduledSendCreatesOnlySelectedTargets(t *testing.T) {
	r := newRig(t, func(c *Config) { withFilter(c, "urgent") })
	for _, urgent := range []bool{false, true} {
		r.connect("").send(persistent(queueNamed("t.in"), "1").With(propDelay, int64(3600000)).With("urgent", urgent), nil)
		if _, exists := r.b.Destination(queueNamed("t.out")); exists != urgent {
			t.Errorf("urgent: %v, the target exists: %v", urgent, exists)
		}
	}
}

func TestFilteredTargetNeedsAdminOnlyIfSelected(t *testing.T) {
	plain := persistent(queueNamed("t.in"), "1")
	for name, m := range map[string]*message.Message{"direct": plain, "scheduled": plain.With(propDelay, int64(1000))} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				withPermissions(c)
				withFilter(c, "urgent")
			})
			root, writer := r.login("root"), r.login("w")
			root.send(m, nil)
			writer.send(m, nil)
			wantKind(t, writer.trySend(m.With("urgent", true), nil), broker.KindSecurity)
			advance(time.Minute)
			if _, exists := r.b.Destination(queueNamed("t.out")); exists {
				t.Error("the unselected target exists")
			}
			root.send(m.With("urgent", true), nil)
			writer.send(m.With("urgent", true), nil)
			advance(time.Minute)
			r.wantBodies("t.all", "1", "1", "1", "1")
			r.wantBodies("t.out", "1", "1")
		})
	}
}

// The scheduler routes with the broker's permissions, and changes the message before it does.
func TestScheduledSendCreatesNoForbiddenTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			withFilter(c, "scheduledJobId IS NOT NULL AND JMSDeliveryMode = 'PERSISTENT'")
			c.Policies.Default = &policy.Entry{Policy: policy.Default(), Interceptor: policy.Interceptor{ForcePersistent: true}}
		})
		r.login("root").send(persistent(queueNamed("t.in"), "1"), nil)
		r.login("w").send(volatileMessage(queueNamed("t.in"), "2").With(propDelay, int64(1000)), nil)
		advance(time.Minute)
		if _, exists := r.b.Destination(queueNamed("t.out")); exists {
			t.Error("the target exists")
		}
		r.wantBodies("t.all", "1")
	})
}

func TestDeadLettersCreateOnlySelectedTargets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Virtual.Composites = []policy.Composite{{Destination: sharedDLQ, ForwardOnly: true, Forward: []policy.Forward{
				{Destination: queueNamed("all")}, {Destination: queueNamed("two"), Selector: "n = '2'"}, {Destination: queueNamed("four"), Selector: "n = '4'"}, {Destination: queueNamed("none"), Selector: "n = '9'"},
			}}}
		})
		a, bodies := r.connect(""), []string{"1", "2", "3", "4", "5"}
		for _, n := range bodies {
			a.send(persistent(queueNamed("q"), n).With("n", n), nil)
		}
		a.subscribe(broker.Spec{Destination: queueNamed("q")})
		all := a.expect(bodies...)
		resume := r.log.pause() // all letters wait for the targets of the first one
		for _, d := range all {
			d.Sub.Settle(d.ID, d.ID, broker.Outcome{Result: broker.Poisoned}, nil, func(error) {})
		}
		synctest.Wait()
		resume()
		advance(time.Second)
		r.wantBodies("all", bodies...)
		r.wantBodies("two", "2")
		r.wantBodies("four", "4")
		if _, exists := r.b.Destination(queueNamed("none")); exists {
			t.Error("the unselected target exists")
		}
	})
}

// ActiveMQ 5.18.3 delivers the same messages, with the wildcard as their destination.
func TestLaterSubscriberRecoversWildcardSends(t *testing.T) {
	for name, want := range map[string][]string{
		"t.a.new": {"t.a.*"}, "t.a.old": {"t.a.*", "t.a.old"}, "t.*.new": {"t.a.*"}, "t.b": nil, "t.a.x.y": nil,
		"t.a.x,t.a.y": {"t.a.*"}, "t.a.x,t.*.y": {"t.a.*"}, "t.*.y,t.a.x": {"t.a.*"},
	} {
		simulate(t, name, func(t *testing.T) {
			r := newRig(t, withPolicy(func(p *policy.Policy) { p.Recovery = policy.RecoverCount }))
			for _, to := range []string{"t.a.*", "t.a.old"} {
				r.connect("").send(persistent(topicNamed(to), to), nil)
			}
			synctest.Wait()
			for _, durable := range []string{"", "d"} {
				late := r.connect(durable)
				late.subscribe(broker.Spec{Destination: topicNamed(name), DurableName: durable, Retroactive: true})
				synctest.Wait()
				var got []string
				for len(late.got) > 0 {
					to, _ := (<-late.got).Addresses()
					got = append(got, to.Name)
				}
				if slices.Sort(got); !slices.Equal(got, want) {
					t.Errorf("durable name %q: got %v, want %v", durable, got, want)
				}
			}
			plain := r.connect("")
			plain.subscribe(broker.Spec{Destination: topicNamed(name)})
			plain.nothing(r)
		})
	}
}

func TestRetainedWildcardSendReachesReadersOfOneName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			p := c.Access().Permissions
			p.Entries = append(p.Entries, access.Entry{Kind: access.Topic, Pattern: "t.a", Read: []string{"a"}})
		})
		want := func(user, name string, bodies ...string) {
			t.Helper()
			synctest.Wait()
			var got []string
			c := r.login(user).c
			defer c.Close()
			if all := c.Retained(topicNamed(name)); all != nil {
				for m, err := range all {
					if err != nil {
						t.Fatal(err)
					}
					got = append(got, string(m.Body))
				}
			}
			if !slices.Equal(got, bodies) {
				t.Errorf("%s reads %v from %s, want %v", user, got, name, bodies)
			}
		}
		root := r.login("root")
		root.sendRetained("t.*", "all", 0)
		root.sendRetained("t.a", "one", 0)
		r.failover()
		want("a", "t.a", "all", "one")
		want("r", "t.*", "all", "one")
		want("r", "t.b", "all")
		want("r", "t.b.c")
		want("w", "t.a")
		r.login("root").sendRetained("t.*", "", 0)
		want("a", "t.a", "one")
	})
}

// ActiveMQ adds up the consumers of all matching topics, including inactive durable subscriptions.
func TestConsumerCountOfManyTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		a := r.connect("a")
		for i := range 101 {
			a.send(volatileMessage(topicNamed(fmt.Sprint("t.", i)), ""), nil)
		}
		r.watch("Consumer.Topic.other")
		s := r.connect("").subscribe(broker.Spec{Destination: topicNamed("t.*")})
		for _, step := range []struct {
			durable, topic string
			want           int
		}{{"x", "t.1", 102}, {"y", "t.>", 203}, {"z", "t.2,*.2", 204}, {"x", "t.new", 206}, {"y", "u", 104}} {
			if err := wait(t, a.subscribe(broker.Spec{Destination: topicNamed(step.topic), DurableName: step.durable}).Close); err != nil {
				t.Fatal(err)
			}
			if synctest.Wait(); s.consumerCount() != step.want {
				t.Errorf("after %v, the count is %d", step, s.consumerCount())
			}
		}
	})
}

// The subscription waits for its queue while a message to a new wildcard arrives through its first topic.
func TestWildcardSendDuringSubscribeArrivesOnce(t *testing.T) {
	for _, last := range []string{"t.b.x", "t.b.*"} {
		simulate(t, last, func(t *testing.T) {
			r := newRig(t, withPolicy(func(p *policy.Policy) { p.Recovery = policy.RecoverCount }))
			a, late := r.connect(""), r.connect("")
			synctest.Wait()
			resume := r.log.pause()
			go late.subscribe(broker.Spec{Destination: topicNamed("t.a.x,queue://q," + last), Retroactive: true})
			synctest.Wait()
			a.send(volatileMessage(topicNamed("t.*.x"), "1"), nil)
			resume()
			late.wantSettled("1")
		})
	}
}

// An operator's retry would create the target for the sender.
func TestForgedOriginSelectsNoForbiddenTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			withFilter(c, "urgent")
			c.Virtual.Composites[0].Destination = topicNamed("t.in")
		})
		root := r.login("root")
		root.send(persistent(topicNamed("t.in"), "1"), nil)
		root.subscribe(broker.Spec{Destination: queueNamed("t.dead")})
		m := persistent(queueNamed("t.dead"), "2").With("urgent", true)
		m.Original = topicNamed("t.in")
		r.login("w").send(m, nil)
		if got := root.expect("2")[0].Message.Original; !got.IsZero() {
			t.Errorf("the original destination is %v", got)
		}
	})
}

func TestScheduledSendListsNoForbiddenComposite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			withPermissions(c)
			c.Destinations = []message.Destination{queueNamed("hidden.there")}
		})
		r.login("w").send(persistent(queueNamed("in.there"), "1").With(propDelay, int64(1000)), nil)
		r.failover()
		advance(time.Minute)
		r.wantBodies("hidden.there", "1")
		if _, exists := r.b.Destination(queueNamed("in.there")); exists {
			t.Error("the composite queue exists, although its sender may not create it")
		}
	})
}
