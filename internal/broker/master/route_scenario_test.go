package master

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/message"
)

// TestRoutes runs the routing scenarios in testdata/routes. The commands are:
//
//	composite DESTINATION [only] [unmatched] TARGET[selector] …
//	virtual NAME prefix=P postfix=P [aware]      mirror prefix=P postfix=P
//	subscribe WHO DESTINATION [durable=NAME] [selector=…] [nolocal] [prefetch=N]
//	unsubscribe WHO DESTINATION    failover
//	send [WHO] DESTINATION BODY [volatile] [name=value …]
//	got WHO      ack WHO      consume WHO      count WHO      depth DESTINATION
//
// Write spaces in a selector as "_". Run with -rewrite to regenerate the expected output, and
// review the diff.
func TestRoutes(t *testing.T) {
	datadriven.Walk(t, "testdata/routes", func(t *testing.T, path string) {
		s := &routeScenario{t: t, clients: map[string]*client{}, subs: map[string]broker.Subscription{}, held: map[string][]*broker.Delivery{}}
		s.virtual.Topics = nil
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			var out strings.Builder
			first := d.Cmd
			for _, a := range d.CmdArgs {
				first += " " + a.String()
			}
			for line := range strings.Lines(first + "\n" + d.Input) {
				if words := strings.Fields(line); len(words) > 0 {
					s.run(&out, words)
				}
			}
			if out.Len() == 0 {
				return "nothing\n"
			}
			return out.String()
		})
	})
}

type routeScenario struct {
	t       *testing.T
	virtual policy.Virtual
	r       *rig
	clients map[string]*client
	subs    map[string]broker.Subscription
	held    map[string][]*broker.Delivery
}

func (s *routeScenario) rig() *rig {
	if s.r == nil {
		s.r = newRig(s.t, func(c *Config) { c.Virtual = s.virtual })
	}
	return s.r
}

func (s *routeScenario) client(name string) *client {
	c := s.clients[name]
	if c == nil {
		c = s.rig().connect(name)
		s.clients[name] = c
	}
	return c
}

// options splits the arguments of a command into plain words and name=value options.
func options(words []string) (plain []string, opts map[string]string) {
	opts = map[string]string{}
	for _, w := range words {
		k, v, ok := strings.Cut(w, "=")
		if ok && !strings.Contains(k, "[") && !strings.Contains(k, "(") {
			opts[k] = strings.ReplaceAll(v, "_", " ")
		} else {
			plain = append(plain, w)
		}
	}
	return plain, opts
}

func (s *routeScenario) dest(text string) message.Destination {
	d, err := message.ParseDestination(text)
	if err != nil {
		s.t.Fatal(err)
	}
	return d
}

func (s *routeScenario) run(out *strings.Builder, words []string) {
	plain, opts := options(words[1:])
	switch words[0] {
	case "composite":
		s.composite(plain)
	case "virtual":
		v := policy.VirtualTopic{Name: plain[0], Prefix: opts["prefix"], Postfix: opts["postfix"], SelectorAware: slices.Contains(plain, "aware")}
		s.virtual.Topics = append(s.virtual.Topics, v)
	case "mirror":
		s.virtual.Mirror = &policy.Mirror{Prefix: opts["prefix"], Postfix: opts["postfix"]}
	case "subscribe":
		s.subscribe(out, plain, opts)
	case "unsubscribe":
		key := plain[0] + " " + plain[1]
		if err := wait(s.t, s.subs[key].Close); err != nil {
			fmt.Fprintln(out, err)
		}
	case "send":
		s.send(out, plain, opts)
	case "failover":
		s.rig().failover()
		clear(s.clients)
	case "got", "ack":
		s.got(out, plain[0], words[0] == "ack")
	case "consume":
		s.got(new(strings.Builder), plain[0], true)
	case "count":
		s.rig().quiet()
		fmt.Fprintf(out, "%d for %s\n", len(s.client(plain[0]).got), plain[0])
	case "depth":
		s.rig().quiet()
		fmt.Fprintf(out, "%s: %d\n", plain[0], s.rig().depth(s.dest(plain[0])))
	default:
		s.t.Fatalf("unknown verb %q", words[0])
	}
}

func (s *routeScenario) composite(plain []string) {
	c := policy.Composite{Destination: s.dest(plain[0])}
	for _, w := range plain[1:] {
		switch w {
		case "only":
			c.ForwardOnly = true
		case "unmatched":
			c.Unmatched = true
		default:
			name, sel, _ := strings.Cut(strings.TrimSuffix(w, "]"), "[")
			c.Forward = append(c.Forward, policy.Forward{Destination: s.dest(name), Selector: strings.ReplaceAll(sel, "_", " ")})
		}
	}
	s.virtual.Composites = append(s.virtual.Composites, c)
}

func (s *routeScenario) subscribe(out *strings.Builder, plain []string, opts map[string]string) {
	spec := broker.Spec{Destination: s.dest(plain[1]), DurableName: opts["durable"], Selector: opts["selector"], NoLocal: slices.Contains(plain, "nolocal")}
	if p := opts["prefetch"]; p != "" {
		_, _ = fmt.Sscan(p, &spec.Prefetch)
	}
	sub, err := s.client(plain[0]).c.Subscribe(spec)
	if err != nil {
		fmt.Fprintln(out, err)
		return
	}
	s.subs[plain[0]+" "+plain[1]] = sub
}

func (s *routeScenario) send(out *strings.Builder, plain []string, opts map[string]string) {
	who := "sender"
	if len(plain) > 2 && plain[2] != "volatile" {
		who, plain = plain[0], plain[1:]
	}
	m := persistent(s.dest(plain[0]), plain[1])
	m.Persistent = !slices.Contains(plain, "volatile")
	for k, v := range opts {
		m.Properties = append(m.Properties, message.Property{Name: k, Value: v})
	}
	if err := s.client(who).trySend(m, nil); err != nil {
		fmt.Fprintln(out, err)
	}
}

// got prints a client's new deliveries, sorted by destination and then in delivery order. With
// acknowledge, it also acknowledges all deliveries that the client holds.
func (s *routeScenario) got(out *strings.Builder, who string, acknowledge bool) {
	s.rig().quiet()
	s.rig().quiet()
	var list []*broker.Delivery
	for got := s.client(who).got; len(got) > 0; {
		list = append(list, <-got)
	}
	s.held[who] = append(s.held[who], list...)
	slices.SortStableFunc(list, func(a, b *broker.Delivery) int {
		return strings.Compare(a.Destination.String(), b.Destination.String())
	})
	for _, d := range list {
		fmt.Fprintf(out, "%s at %s", d.Message.Body, d.Destination)
		if o := d.Original(); !o.IsZero() {
			fmt.Fprintf(out, ", sent to %s", o)
		}
		fmt.Fprintln(out)
	}
	if acknowledge {
		for _, d := range s.held[who] {
			ack(s.t, d, false)
		}
		s.held[who] = nil
	}
}
