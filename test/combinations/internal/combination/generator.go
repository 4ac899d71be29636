package combination

import (
	"math/rand/v2"
	"slices"
)

// A Generator returns the same scenarios for the same seed.
type Generator struct {
	seed uint64
	rows []Settings
}

// NewGenerator computes the covering array of a seed.
func NewGenerator(seed uint64) *Generator {
	return &Generator{seed, coveringArray(rand.New(rand.NewPCG(seed, 0)))}
}

// Covering returns how many scenarios, from the first on, contain every valid pair of feature values.
func (g *Generator) Covering() int { return len(g.rows) }

// Scenario returns scenario n, counted from 0. Scenarios after the covering array are random.
func (g *Generator) Scenario(n int) Scenario {
	rng := rand.New(rand.NewPCG(g.seed, uint64(n)+1))
	if n < len(g.rows) {
		return newScenario(rng, g.rows[n], []string{g.rows[n].get("event")})
	}
	row := randomRow(rng)
	events := []string{row.get("event")}
	all, _ := featureNamed("event")
	if second := pick(rng, all.values...); rng.IntN(3) == 0 && row.with("event", second).completable() {
		events = append(events, second)
	}
	return newScenario(rng, row, events)
}

// A script collects the steps of one scenario.
type script struct {
	rng   *rand.Rand
	row   Settings
	steps []Step
}

// newScenario writes rounds of sending and consuming, and inserts the operator's commands and the
// events at random positions. They can therefore fall inside a transaction or before an acknowledgement.
func newScenario(rng *rand.Rand, row Settings, events []string) Scenario {
	s := &script{rng: rng, row: row}
	for c := range row.consumers() {
		if s.sometimes() && !row.is("destination=topic") {
			s.add("close", c) // consumers start connected
		}
	}
	for round := range 2 + rng.IntN(2) {
		s.produce(round == 0)
		s.consume(round == 0)
	}
	s.insert(s.operator()...)
	for _, event := range events {
		for range 1 + rng.IntN(2) {
			s.event(event)
		}
	}
	settings := Settings{}
	for _, f := range features {
		if v := row.get(f.name); !f.inSteps && v != f.values[0] {
			settings[f.name] = v
		}
	}
	return Scenario{settings, s.steps}
}

func (s *script) add(verb string, index int) {
	s.steps = append(s.steps, Step{Verb: verb, Index: index})
}
func (s *script) sometimes() bool { return s.rng.IntN(2) == 0 }
func (s *script) consumer() int   { return s.rng.IntN(s.row.consumers()) }

// insert places steps at random positions after the first step, and keeps their order.
func (s *script) insert(steps ...Step) {
	at := 0
	for _, step := range steps {
		at += 1 + s.rng.IntN(len(s.steps)-at+1)
		at = min(at, len(s.steps))
		s.steps = slices.Insert(s.steps, at, step)
	}
}

// message returns a send step. If all is true, the message uses every feature of the row.
func (s *script) message(all bool) Step {
	step := Step{Verb: "send"}
	for _, option := range [][2]string{
		{"priorities=on", "urgent"},
		{"groups=on", pick(s.rng, "group1", "group2")},
		{"expiry=on", "expiring"},
		{"schedule=delay", "delayed"},
		{"schedule=repeat", "repeated"},
		{"schedule=cancel", "postponed"},
	} {
		if s.row.is(option[0]) && (all || s.sometimes()) {
			step.Options = append(step.Options, option[1])
		}
	}
	if s.row.on("selector") && !all && s.rng.IntN(3) == 0 {
		step.Options = append(step.Options, "blue")
	}
	if s.row.is("destination=wildcard|wildcard-queue") && s.sometimes() {
		step.Options = append(step.Options, "second")
	}
	return step
}

func (s *script) produce(first bool) {
	for i := range 2 + s.rng.IntN(3) {
		s.steps = append(s.steps, s.message(first && i == 0))
	}
	if s.row.is("transaction=xa") {
		s.add("prepare-sends", 0)
	}
	if !s.row.is("transaction=none") {
		s.add(pick(s.rng, "commit-sends", "commit-sends", "commit-sends", "rollback-sends"), 0)
	}
	if s.row.is("schedule=cancel") && (first || s.sometimes()) {
		s.add("cancel", 0)
	}
	if (s.row.on("expiry") || s.row.is("schedule=delay|repeat")) && s.sometimes() {
		s.add("wait", 0)
	}
}

func (s *script) consume(first bool) {
	for _, c := range s.rng.Perm(s.row.consumers()) {
		if !first && s.rng.IntN(4) == 0 {
			s.add("close", c)
			continue
		}
		for range 1 + s.rng.IntN(3) {
			s.add("receive", c)
		}
		if s.row.on("resubscribe") && (first || s.sometimes()) {
			s.add("resubscribe", c)
		}
		if s.row.is("ack=xa") && s.sometimes() {
			s.add("prepare", c)
		}
		s.settle(c, first)
	}
}

func (s *script) settle(c int, first bool) {
	switch behaviour := s.row.get("behaviour"); {
	case behaviour == "partial":
		if s.rng.IntN(3) > 0 {
			s.add("ack", c)
		}
		s.add("close", c)
	case behaviour != "consume" && (first || s.sometimes()):
		s.add(behaviour, c)
	default:
		s.add("ack", c)
		if s.rng.IntN(3) == 0 {
			s.add("close", c)
		}
	}
}

func (s *script) operator() []Step {
	// Pending messages are at the producer's broker or at the consumer's.
	at := pick(s.rng, 0, s.row.brokerOf(0))
	switch command := s.row.get("operator"); command {
	case "none":
		return nil
	case "restore":
		return []Step{{Verb: pick(s.rng, "purge", "remove"), Index: at}, {Verb: "restore"}}
	case "move":
		return []Step{{Verb: "move", Index: at}, {Verb: "move-back"}}
	case "pause":
		return []Step{{Verb: "pause", Index: at}, {Verb: "resume"}}
	case "copy":
		s.steps = slices.Insert(s.steps, 0, Step{Verb: "archive"})
		return []Step{{Verb: "copy"}, {Verb: "copy"}}
	case "migrate":
		s.steps = slices.Insert(s.steps, 0, Step{Verb: "send-old"}, Step{Verb: "send-old"})
		return []Step{{Verb: "send-old"}, {Verb: "migrate"}}
	case "retry":
		return []Step{{Verb: "retry"}, {Verb: "retry"}}
	default:
		return []Step{{Verb: command, Index: at}}
	}
}

func (s *script) event(name string) {
	switch name {
	case "none":
	case "link-cut":
		s.insert(Step{Verb: name, Index: s.rng.IntN(s.row.brokers() - 1)}, s.message(false), Step{Verb: "link-restore", Index: s.rng.IntN(2)})
	case "restart", "crash", "failover":
		s.interrupt(Step{Verb: name, Index: s.rng.IntN(s.row.brokers())})
	case "lost-reply":
		s.insertAt([]Step{{Verb: name}}, 0, "send", "prepare-sends", "commit-sends", "prepare", "ack")
	case "cut":
		s.interrupt(Step{Verb: name, Index: s.consumer()})
		if s.sometimes() {
			s.insert(Step{Verb: "cut-producer"})
		}
	default:
		s.insert(Step{Verb: name, Index: s.consumer()})
	}
}

// interrupt inserts a disruptive step, preferably at a moment when a client or the broker has
// unfinished work. The step after it either races with the clients' reconnect or waits for the
// reconnect.
func (s *script) interrupt(step Step) {
	steps := []Step{step}
	if s.sometimes() {
		steps = append(steps, Step{Verb: "wait"})
	}
	if s.rng.IntN(4) == 0 {
		s.insert(steps...)
		return
	}
	s.insertAt(steps, 1, "receive", "rollback", "reject", "prepare", "prepare-sends")
}

// insertAt places steps before (offset 0) or after (offset 1) a step with one of the verbs.
// All verbs that occur are equally likely.
func (s *script) insertAt(steps []Step, offset int, verbs ...string) {
	for _, verb := range shuffled(s.rng, verbs) {
		for _, i := range s.rng.Perm(len(s.steps)) {
			if s.steps[i].Verb == verb {
				s.steps = slices.Insert(s.steps, i+offset, steps...)
				return
			}
		}
	}
}
