package config

import (
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

// readMessaging loads a broker that contains the text.
func readMessaging(t *testing.T, attrs, inside string) *Messaging {
	t.Helper()
	cfg, _, err := Load(Sources{document: []byte("<broker " + attrs + ">" + inside + "</broker>"), Flags: map[string]string{"memory": "400 mb"}})
	if err != nil {
		t.Fatal(err)
	}
	return &cfg.Messaging
}

// at returns the location of a line in a document that readMessaging has read.
func at(line int) string { return new(Report).At(line) }

const policyMap, policyMapEnd = "<destinationPolicy><policyMap><policyEntries>", "</policyEntries></policyMap></destinationPolicy>"

// The policy keys and the settings that Explain reports have exactly the same names.
func TestPolicyNames(t *testing.T) {
	var names, attrs []string
	for _, k := range keys {
		if name, ok := strings.CutPrefix(k.Name, "policy."); ok {
			names = append(names, name)
		}
	}
	for _, s := range new(policy.Set).Explain(message.Destination{Kind: message.Queue, Name: "q"}).Settings {
		attrs = append(attrs, s.Name)
	}
	slices.Sort(names)
	slices.Sort(attrs)
	if !slices.Equal(names, attrs) {
		t.Errorf("keys  %v\nattrs %v", names, attrs)
	}
}

// A policy entry without attributes equals the broker's default policy.
func TestDefaultPolicy(t *testing.T) {
	want := policy.Default()
	want.Audit = true // as in ActiveMQ, only an entry turns it on
	if got := entryDefaults(); got != want {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

// Each attribute of a policyEntry changes only its own field.
func TestPolicyEntry(t *testing.T) {
	for text, change := range map[string]func(p *policy.Policy){
		`<policyEntry queue="q"/>`: func(*policy.Policy) {},
		`<policyEntry queue="q" prioritizedMessages="true" maximumRedeliveries="-1" backOffMultiplier="1.5"/>`: func(p *policy.Policy) {
			p.Prioritized, p.MaxRedeliveries, p.RedeliveryBackOff = true, -1, 1.5
		},
		`<policyEntry queue="q" consumersBeforeDispatchStarts="2"/>`: func(p *policy.Policy) {
			p.ConsumersBeforeDispatch, p.TimeBeforeDispatch = 2, time.Second
		},
		`<policyEntry queue="q" inactiveTimoutBeforeGC="5000" gcInactiveDestinations="TRUE" maxDestinations="-1"/>`: func(p *policy.Policy) {
			p.InactiveTimeout, p.GCInactive = 5*time.Second, true
		},
		`<policyEntry queue="q" maxQueueMessages="10" maxQueueBytes="1 mb" overflow="dropoldest" producerFlowControl="false"/>`: func(p *policy.Policy) {
			p.QueueMessages, p.QueueBytes, p.Overflow, p.ProducerFlowControl = 10, mib, "dropOldest", false
		},
		`<policyEntry queue="q"><deadLetterStrategy><individualDeadLetterStrategy queuePrefix="DLQ." useQueueForTopicMessages="false"/></deadLetterStrategy></policyEntry>`: func(p *policy.Policy) {
			p.DeadLetter.Kind, p.DeadLetter.QueuePrefix, p.DeadLetter.TopicForTopics = "individual", "DLQ.", true
		},
		`<policyEntry queue="q"><deadLetterStrategy><discarding/></deadLetterStrategy></policyEntry>`: func(p *policy.Policy) {
			p.DeadLetter.Kind = "discarding"
		},
		`<policyEntry queue="q"><deadLetterStrategy><sharedDeadLetterStrategy expiration="60000"><deadLetterQueue><queue physicalName="D"/></deadLetterQueue></sharedDeadLetterStrategy></deadLetterStrategy></policyEntry>`: func(p *policy.Policy) {
			p.DeadLetter.Queue, p.DeadLetter.Expiration = "D", time.Minute
		},
		`<policyEntry queue="q"><pendingMessageLimitStrategy><prefetchRatePendingMessageLimitStrategy/></pendingMessageLimitStrategy></policyEntry>`: func(p *policy.Policy) {
			p.PendingRate = 0.5
		},
		`<policyEntry queue="q"><subscriptionRecoveryPolicy><fixedSizedSubscriptionRecoveryPolicy/></subscriptionRecoveryPolicy></policyEntry>`: func(p *policy.Policy) {
			p.Recovery, p.RecoverySize = policy.RecoverBytes, 64*kib
		},
		`<policyEntry queue="q"><subscriptionRecoveryPolicy><timedSubscriptionRecoveryPolicy recoverDuration="5000"/></subscriptionRecoveryPolicy></policyEntry>`: func(p *policy.Policy) {
			p.Recovery, p.RecoveryTime = policy.RecoverTimed, 5*time.Second
		},
		`<policyEntry queue="q"><slowConsumerStrategy><abortSlowAckConsumerStrategy maxSlowDuration="-1"/></slowConsumerStrategy></policyEntry>`: func(p *policy.Policy) {
			p.Slow.Abort, p.Slow.MaxSinceAck, p.Slow.MaxDuration = true, 30*time.Second, 0
		},
		`<policyEntry queue="q"><slowConsumerStrategy><abortSlowConsumerStrategy maxSlowCount="3"/></slowConsumerStrategy></policyEntry>`: func(p *policy.Policy) {
			p.Slow.Abort, p.Slow.MaxCount = true, 3
		},
	} {
		m := readMessaging(t, "", policyMap+text+policyMapEnd)
		want := entryDefaults()
		change(&want)
		if len(m.Policies.Entries) != 1 {
			t.Fatalf("%s: %d policies", text, len(m.Policies.Entries))
		}
		if got := m.Policies.Entries[0].Policy; got != want {
			t.Errorf("%s\ngot  %+v\nwant %+v", text, got, want)
		}
	}
}

// TestEntriesOfMaps checks which destinations each entry applies to, and which entry is the
// default.
func TestEntriesOfMaps(t *testing.T) {
	m := readMessaging(t, "", `<destinationPolicy><policyMap>
		<defaultEntry><policyEntry queue="ignored" queuePrefetch="5"/></defaultEntry>
		<policyEntries>
		<policyEntry queue="a, b" topic="c"/><policyEntry tempQueue="true" tempTopic="false"/><policyEntry/>
		</policyEntries></policyMap></destinationPolicy>`)
	var got []string
	for _, p := range m.Policies.Entries {
		got = append(got, string(kindOf(p.Kind))+" "+p.Pattern)
	}
	if want := []string{"queue a", "queue b", "topic c", "tempQueue >", "queue >", "topic >"}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if m.Policies.Default == nil || m.Policies.Default.Policy.QueuePrefetch != 5 || m.Policies.Default.Kind != 0 {
		t.Errorf("default %+v", m.Policies.Default)
	}
}

// Entry.Said has the location of each attribute, including attributes that an element implies.
func TestSaid(t *testing.T) {
	m := readMessaging(t, "", policyMap+`
		<policyEntry
			topic="t"
			topicPrefetch="5">
			<subscriptionRecoveryPolicy>
				<fixedCountSubscriptionRecoveryPolicy/>
			</subscriptionRecoveryPolicy>
		</policyEntry>`+policyMapEnd)
	p := m.Policies.Entries[0]
	want := map[string]string{"topicPrefetch": at(4), "subscriptionRecoveryPolicy": at(6), "recoverySize": at(6)}
	if p.At != at(2) || !reflect.DeepEqual(p.Said, want) {
		t.Errorf("at %s, said %v, want %v", p.At, p.Said, want)
	}
}

const redeliveries, redeliveriesEnd = "<plugins><redeliveryPlugin><redeliveryPolicyMap><redeliveryPolicyMap>", "</redeliveryPolicyMap></redeliveryPolicyMap></redeliveryPlugin></plugins>"

func TestRedelivery(t *testing.T) {
	m := readMessaging(t, "", redeliveries+`<redeliveryPolicyEntries>
		<redeliveryPolicy queue="a" backOffMultiplier="3"/>
		<redeliveryPolicy queue="b" backOffMultiplier="3" useExponentialBackOff="true" maximumRedeliveryDelay="60000" initialRedeliveryDelay="0"/>
		</redeliveryPolicyEntries><defaultEntry><redeliveryPolicy maximumRedeliveries="0"/></defaultEntry>`+redeliveriesEnd)
	if m.Policies.DropExceeded != "" || m.Policies.DropUnmatched != "" {
		t.Errorf("dropped by %q and %q", m.Policies.DropExceeded, m.Policies.DropUnmatched)
	}
	if m := readMessaging(t, "", `<plugins><redeliveryPlugin sendToDlqIfMaxRetriesExceeded="false" fallbackToDeadLetter="true"/></plugins>`); m.Policies.DropExceeded != at(1) || m.Policies.DropUnmatched != "" {
		t.Errorf("dropped by %q and %q", m.Policies.DropExceeded, m.Policies.DropUnmatched)
	}
	plain := policy.Redelivery{Max: 6, Delay: time.Second, Next: time.Second, BackOff: 1}
	a, b, def := plain, plain, plain
	a.Kind, a.Pattern = message.Queue, "a"
	b.Kind, b.Pattern, b.BackOff, b.MaxDelay, b.Delay = message.Queue, "b", 3, time.Minute, 0
	def.Max = 0
	got := append(m.Policies.Redelivery, *m.Policies.DefaultRedelivery)
	for i := range got {
		got[i].At, got[i].Said = "", nil
	}
	if want := []policy.Redelivery{a, b, def}; !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

// TestRouting checks the default virtual destinations and the settings that replace them.
func TestRouting(t *testing.T) {
	byDefault := []policy.VirtualTopic{{Name: "VirtualTopic.>", Prefix: "Consumer.*.", Original: true}}
	const empty = "<destinationInterceptors/>"
	for _, c := range []struct {
		attrs, inside string
		want          policy.Virtual
	}{
		{"", "", policy.Virtual{Topics: byDefault}},
		{`useVirtualTopics="false"`, "", policy.Virtual{}},
		{`useMirroredQueues="true"`, "", policy.Virtual{Topics: byDefault, Mirror: &policy.Mirror{Prefix: "VirtualTopic.Mirror."}}},
		{`useMirroredQueues="true"`, empty, policy.Virtual{}},
		{"", `<destinationInterceptors><mirroredQueue postfix=".m" prefix=""/></destinationInterceptors>`, policy.Virtual{Mirror: &policy.Mirror{Postfix: ".m", Said: at(1)}}},
		{"", `<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>
			<virtualTopic/>
			<compositeTopic name="t" forwardOnly="false"><forwardTo>
				<filteredDestination queue="q" selector="a = 1"/></forwardTo></compositeTopic>
			</virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>`,
			policy.Virtual{
				Topics: []policy.VirtualTopic{{Name: ">", Prefix: "Consumer.*.", Original: true, Said: at(2)}},
				Composites: []policy.Composite{{Destination: message.Destination{Kind: message.Topic, Name: "t"}, Said: at(3), Forward: []policy.Forward{
					{Destination: message.Destination{Kind: message.Queue, Name: "q"}, Selector: "a = 1"}}}},
			}},
	} {
		if got := readMessaging(t, c.attrs, c.inside).Virtual; !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s %s\ngot  %+v\nwant %+v", c.attrs, c.inside, got, c.want)
		}
	}
}

func TestPlugins(t *testing.T) {
	m := readMessaging(t, "", `<plugins><discardingDLQBrokerPlugin/><forcePersistencyModeBrokerPlugin/><timeStampingBrokerPlugin ttlCeiling="1000"/></plugins>`)
	if d := m.Policies.Drop; !d.All || !d.TempQueues || !d.TempTopics || d.Said != at(1) {
		t.Errorf("a plugin without attributes must drop everything: %+v", d)
	}
	if m.Force != "nonPersistent" || m.Stamp != (policy.Stamp{On: true, MaxTTL: time.Second}) {
		t.Errorf("force %q, stamp %+v", m.Force, m.Stamp)
	}
	m = readMessaging(t, "", `<plugins><discardingDLQBrokerPlugin dropAll="false" dropOnly="a.c x.*"/></plugins>`)
	for name, want := range map[string]bool{"a.c": true, "abc": true, "a.cd": false, "x": true, "yx": false} {
		got := false
		for _, re := range m.Policies.Drop.Only {
			got = got || re.MatchString(name)
		}
		if got != want {
			t.Errorf("%s is dropped: %v", name, got)
		}
	}
}

// The number of policies is limited, because each new destination is matched against all of them.
func TestTooManyPolicies(t *testing.T) {
	patterns := make([]string, maxPolicies+1) // distinct, because each repeated pattern causes a warning
	for i := range patterns {
		patterns[i] = strconv.Itoa(i)
	}
	doc := "<broker>" + policyMap + `<policyEntry queue="` + strings.Join(patterns, ",") + `"/>` + policyMapEnd + "</broker>"
	_, _, err := Load(Sources{document: []byte(doc)})
	if err == nil || !strings.Contains(err.Error(), "more than 10000 policies") {
		t.Errorf("got %v", err)
	}
}

func TestFrom(t *testing.T) {
	_, report, err := Load(Sources{File: "testdata/trading.xml", Flags: map[string]string{"temp-usage": "1 gb"}})
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]string{"usage.store": "trading.xml:101", "usage.temp": "--temp-usage", "usage.storePercent": ""} {
		if got := report.From(key); got != want {
			t.Errorf("%s is from %q, want %q", key, got, want)
		}
	}
}

// Destination names may have the prefixes and options that clients use.
func TestPrefixes(t *testing.T) {
	m := readMessaging(t, "", `<destinations><queue physicalName="orders?consumer.exclusive=true"/><topic name="topic://news"/></destinations>`+
		policyMap+`<policyEntry queue="orders.>,queue://billing.>,/queue/a"/>`+policyMapEnd+
		`<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations><compositeQueue name="queue://in"><forwardTo>
		<queue physicalName="/queue/orders"/><queue physicalName="QUEUE://billing"/><filteredDestination topic="/topic/news" selector="a = 1"/>
		</forwardTo></compositeQueue></virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>`)
	var got []string
	for _, d := range m.Destinations {
		got = append(got, d.Name)
	}
	for _, p := range m.Policies.Entries {
		got = append(got, p.Pattern)
	}
	for _, c := range m.Virtual.Composites {
		got = append(got, c.Destination.Name)
		for _, f := range c.Forward {
			got = append(got, f.Destination.Name)
		}
	}
	if want := "orders news orders.> billing.> a in orders billing news"; strings.Join(got, " ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
	for inside, want := range map[string]string{
		policyMap + `<policyEntry queue=""/>` + policyMapEnd:                "would apply to all destinations",
		policyMap + `<policyEntry queue="${x:}" topic="a"/>` + policyMapEnd: "would apply to all destinations",
		policyMap + `<policyEntry queue=" , "/>` + policyMapEnd:             "would apply to all destinations",
		policyMap + `<policyEntry queue="topic://a"/>` + policyMapEnd:       "write the name alone",
		policyMap + `<policyEntry queue="a&#x200b;"/>` + policyMapEnd:       "U+200B",
		`<destinations><queue physicalName="topic://a"/></destinations>`:    "write the name alone",
		`<destinations><queue physicalName="queue://"/></destinations>`:     "names no destination",
	} {
		if _, report := reportOf(t, "<broker>"+inside+"</broker>"); !strings.Contains(report, "refused: ") || !strings.Contains(report, want) {
			t.Errorf("%s: want %q, got %s", inside, want, report)
		}
	}
}

func TestDropOnlyRefusesPatternsThatGoWouldWiden(t *testing.T) {
	for _, pattern := range []string{"[a-z&&b-c]+", "a)|(b"} {
		if _, err := setDropOnly(&target{cfg: new(Config)}, pattern); err == nil {
			t.Errorf("%s is accepted", pattern)
		}
	}
}
