package broker

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/reached"
	"github.com/quorate/quorate/message"
	"github.com/quorate/quorate/store"
)

func forwardingTopic(from, to string) Virtual {
	return Virtual{Composites: []Composite{{Destination: topicNamed(from), ForwardOnly: true, Forward: []Forward{{topicNamed(to), ""}}}}}
}

// expectAt checks the next delivery, which must have no visible record.
func (o *client) expectAt(t *testing.T, d message.Destination) {
	t.Helper()
	got := o.expect("1")[0]
	if v, visible := got.Message.Property(reached.Property); visible || got.Destination != d {
		t.Errorf("delivered at %s with the record %v, want %s and no record", got.Destination, v, d)
	}
}

func TestBacklogKeepsItsTopics(t *testing.T) {
	for change, c := range map[string]struct {
		before, after Virtual
		sent, want    string
	}{
		"retarget": {forwardingTopic("in", "t.a"), forwardingTopic("in", "t.b"), "in", "t.a"},
		"shrink":   {forwardingTopic("in", "t.a,t.b"), forwardingTopic("in", "t.b"), "in", "t.a,t.b"},
		"add":      {Virtual{}, forwardingTopic("t.a", "t.b"), "t.a", "t.a"},
		"list":     {Virtual{}, forwardingTopic("t.a", "t.b"), "t.a,t.c,u", "t.a,t.c"},
		"remove":   {forwardingTopic("t.a", "t.b"), Virtual{}, "t.a", "t.b"},
	} {
		for _, name := range []string{"s", bridgePrefix + "s"} {
			for _, way := range []string{"stored", "volatile", "failover", "scheduled", "recovered", "retried", "backfill"} {
				simulate(t, change+" "+name+" "+way, func(t *testing.T) {
					r := newRig(t, func(cfg *Config) { cfg.Virtual = c.before })
					spec := Spec{Destination: topicNamed("t.>"), DurableName: name}
					a := r.connect("a")
					a.subscribe(spec)
					a.c.Close()
					m := persistent(topicNamed(c.sent), "1").With(reached.Property, "t.forged")
					switch m.Persistent = way != "volatile"; way {
					case "scheduled":
						r.connect("").send(m.With(propDelay, int64(1000)), nil)
						advance(time.Minute)
					case "recovered":
						r.recoverBranch(func(a *client, tx *Tx) { a.send(m, tx) }).mustCommit()
					default:
						r.connect("").send(m, nil)
					}
					r.reload(Rules{Virtual: c.after})
					switch way {
					case "failover":
						r.failover()
					case "retried":
						r.reject(spec, "a")
						if n, err := r.b.Retry(t.Context(), sharedDLQ.Name); n != 1 {
							t.Fatalf("retried %d messages: %v", n, err)
						}
					case "backfill":
						spec.DurableName, spec.Backfill = name+"2", true
					}
					want := c.want
					if name == "s" {
						want, _, _ = strings.Cut(want, ",")
					}
					a = r.connect("a")
					a.subscribe(spec)
					a.expectAt(t, topicNamed(want))
				})
			}
		}
	}
}

func TestForwardedDeadLetterKeepsItsTopic(t *testing.T) {
	simulate(t, "reload", func(t *testing.T) {
		v := forwardingTopic("", "t.a")
		v.Composites[0].Destination = sharedDLQ
		r := newRig(t, func(c *Config) { c.Virtual = v })
		a, spec := r.connect("a"), Spec{Destination: topicNamed("t.>"), DurableName: "s"}
		a.subscribe(spec).Close(nil)
		a.send(persistent(queueNamed("q"), "1"), nil)
		r.reject(Spec{Destination: queueNamed("q")}, "b")
		r.reload(Rules{})
		a.subscribe(spec)
		a.expectAt(t, topicNamed("t.a"))
	})
}

// storeWithoutRecord stores m in a durable subscription as release 0.3 does, and starts a new master.
func (r *rig) storeWithoutRecord(sub *Subscription, m *message.Message) {
	box := sub.storedMailbox()
	var b store.Batch
	b.Enqueue(store.Enqueue{Targets: []store.Target{{Queue: box.id}}, Header: m.AppendHeader(nil), Body: m.Body})
	stored := make(chan error, 1)
	box.shard.r.propose(&b, func(_ store.Result, err error) { stored <- err })
	if err := await(r.t, stored); err != nil {
		r.t.Fatal(err)
	}
	r.failover()
}

func TestRulesDecideWithoutARecord(t *testing.T) {
	simulate(t, "forged", func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Virtual = forwardingTopic("t.a", "t.b") })
		spec := Spec{Destination: topicNamed("t.>"), DurableName: "s"}
		r.storeWithoutRecord(r.connect("a").subscribe(spec), persistent(topicNamed("t.a"), "1").With(reached.Property, "t.forged"))
		a := r.connect("a")
		a.subscribe(spec)
		a.expectAt(t, topicNamed("t.b"))
	})
}
