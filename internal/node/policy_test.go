package node

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/message"
)

func load(t *testing.T, file string) *config.Config {
	t.Helper()
	cfg, _, err := config.Load(config.Sources{File: file, Flags: map[string]string{"memory": "400 mb"}})
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

// TestMessaging checks the broker configuration that results from a file.
func TestMessaging(t *testing.T) {
	c, err := Messaging(load(t, "testdata/messaging.xml"))
	if err != nil {
		t.Fatal(err)
	}
	queue := func(name string) message.Destination { return message.Destination{Kind: message.Queue, Name: name} }
	p := c.Policies.For(queue("orders.eu"))
	if p.QueuePrefetch != 10 || p.MaxRedeliveries != 4 || p.RedeliveryDelay != 5*time.Second || p.NextRedeliveryDelay != 10*time.Second {
		t.Errorf("an entry and the redelivery of its destination: %+v", p)
	}
	if p := c.Policies.For(queue("other")); p.QueuePrefetch != 5 || p.MaxRedeliveries != 6 || p.RedeliveryBackOff != 2 || p.MaxRedeliveryDelay != time.Minute {
		t.Errorf("the two default entries: %+v", p)
	}
	for d, want := range map[message.Destination]policy.DeadLetterKind{
		queue("trash.1"):                     policy.DeadLetterDiscard,
		queue("trash"):                       policy.DeadLetterShared,
		{Kind: message.TempQueue, Name: "t"}: policy.DeadLetterDiscard,
		{Kind: message.TempTopic, Name: "t"}: policy.DeadLetterShared,
	} {
		if got := c.Policies.For(d).DeadLetter.Kind; got != want {
			t.Errorf("dead letters of %v: %s, want %s", d, got, want)
		}
	}
	want := policy.Virtual{
		Topics: []policy.VirtualTopic{{Name: "events.>", Prefix: "Sub.*.", SelectorAware: true, Original: true, Said: "messaging.xml:29"}},
		Composites: []policy.Composite{{Destination: queue("in"), Unmatched: true, ForwardOnly: true, Forward: []policy.Forward{
			{Destination: queue("a")},
			{Destination: message.Destination{Kind: message.Topic, Name: "b"}, Selector: "colour = 'red'"},
		}, Said: "messaging.xml:30"}},
		Mirror: &policy.Mirror{Prefix: "mirror.", Said: "messaging.xml:38"},
	}
	if !reflect.DeepEqual(c.Virtual, want) {
		t.Errorf("got  %+v\nwant %+v", c.Virtual, want)
	}
	if !reflect.DeepEqual(c.Destinations, []message.Destination{queue("in"), {Kind: message.Topic, Name: "news"}}) {
		t.Errorf("destinations %v", c.Destinations)
	}
	if c.Stamp != (policy.Stamp{On: true, FutureOnly: true, MaxTTL: time.Hour}) || c.Force != master.AlwaysPersistent {
		t.Errorf("stamp %+v, force %v", c.Stamp, c.Force)
	}
	if !c.NoScheduler || c.MaxRepeat != 100 || !c.NoAdvisories || c.GCPeriod != 10*time.Second || c.GCSweep != 5 || c.IdleDurables != 24*time.Hour {
		t.Errorf("got %+v", c)
	}
}

// Each explained setting names the line that set it.
func TestExplain(t *testing.T) {
	c, err := Messaging(load(t, "testdata/messaging.xml"))
	if err != nil {
		t.Fatal(err)
	}
	x := c.Policies.Explain(message.Destination{Kind: message.Queue, Name: "orders.eu"})
	if x.Entry != (policy.Held{Pattern: "orders.>", At: "messaging.xml:9"}) || x.Redelivery != (policy.Held{Pattern: "orders.>", At: "messaging.xml:16"}) {
		t.Errorf("entry %+v, redelivery %+v", x.Entry, x.Redelivery)
	}
	from := map[string]string{}
	for _, s := range x.Settings {
		from[s.Name] = s.Value + " " + s.From
	}
	for name, want := range map[string]string{
		"queuePrefetch":          "10 messaging.xml:9",
		"maximumRedeliveries":    "4 messaging.xml:16",
		"redeliveryDelay":        "10s messaging.xml:16",
		"maximumRedeliveryDelay": "0 messaging.xml:16, default of redeliveryPolicy",
		"topicPrefetch":          "32767 ",
	} {
		if from[name] != want {
			t.Errorf("%s: got %q, want %q", name, from[name], want)
		}
	}
}

func TestBadSelector(t *testing.T) {
	_, err := Messaging(load(t, "testdata/selector.xml"))
	if err == nil || !strings.HasPrefix(err.Error(), `selector.xml:8: refused: <filteredDestination queue="b">: selector "colour =": offset 8`) {
		t.Errorf("got %v", err)
	}
}

// The default of enableAudit depends on whether an entry applies.
func TestExplainedDefaultOfAudit(t *testing.T) {
	for file, want := range map[string]string{"testdata/messaging.xml": "true", "": "false"} {
		x, err := Explain(load(t, file), new(config.Report), message.Destination{Kind: message.Queue, Name: "orders.eu"})
		if err != nil || !slices.Contains(x.Settings, console.ExplainedSetting{Name: "enableAudit", Value: want, Default: want}) {
			t.Errorf("%q: %v, %v", file, x.Settings, err)
		}
	}
}
