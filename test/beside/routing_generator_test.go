package beside

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/message/wildcard"
)

// A generator writes the script of one seed. It draws from few names, so that the rules overlap.
// Each name has a level from 1 to 3. A rule forwards only to higher levels, because a cycle
// overflows ActiveMQ's stack.
type generator struct {
	*rand.Rand
	script   strings.Builder
	sources  []string // destinations with a rule
	targets  []string // destinations that rules lead to
	open     []string // receivers
	names    []string // of the rules
	backlog  string   // the destination with wildcards that has a message before any consumer
	failure  string   // the option of the receivers that fail
	mirrored bool
	count    int
}

func generate(seed uint64) string {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0))}
	// A broker has one mirror, so the seeds of a batch agree on it.
	if position := []string{"", "last", "", "first"}[seed/batchSize%4]; position != "" {
		g.line("mirror %s", position)
		g.mirrored = true
	}
	for range 2 + g.IntN(4) {
		if level := 1 + g.IntN(3)/2; g.IntN(3) == 0 {
			g.virtualTopic(level)
		} else {
			name := g.name(level)
			kind := g.of("queue", "topic")
			g.sources = append(g.sources, kind+"://"+name)
			g.composite(kind, g.of(name, name, g.pattern(name), name+","+g.name(level)+".x"), level)
		}
	}
	g.policies()
	g.clients()
	return g.script.String()
}

func (g *generator) line(format string, args ...any) {
	g.script.WriteString(strings.Join(strings.Fields(fmt.Sprintf(format, args...)), " ") + "\n")
}

func (g *generator) of(choices ...string) string { return choices[g.IntN(len(choices))] }

// sometimes returns text in one of n calls.
func (g *generator) sometimes(n int, text string) string {
	if g.IntN(n) > 0 {
		return ""
	}
	return text
}

func (g *generator) name(level int) string {
	return fmt.Sprintf("$.%d.%s", level, g.of("a", "a", "b", "c", "a.b"))
}

// pattern replaces the last element of a name by a wildcard.
func (g *generator) pattern(name string) string {
	return name[:strings.LastIndexByte(name, '.')+1] + g.of("*", ">")
}

// reserve reports whether no rule has one of the names yet. Spring refuses two beans with one name.
func (g *generator) reserve(names string) bool {
	for name := range strings.SplitSeq(names, ",") {
		if slices.Contains(g.names, name) {
			return false
		}
		g.names = append(g.names, name)
	}
	return true
}

func (g *generator) selector() string { return g.of("k=1", "k=2", "k>1") }

func (g *generator) composite(kind, name string, level int) {
	if !g.reserve(name) {
		return
	}
	var list []string
	for range 1 + g.IntN(2) {
		kind, to := g.of("queue", "topic"), g.name(min(level+1+g.IntN(2), 3))
		g.targets = append(g.targets, kind+"://"+to)
		if g.IntN(3) == 0 {
			list = append(list, fmt.Sprintf(`<filteredDestination %s=%q selector=%q/>`, kind, to, g.selector()))
		} else {
			list = append(list, fmt.Sprintf(`<%s physicalName=%q/>`, kind, to))
		}
	}
	element := map[string]string{"queue": "compositeQueue", "topic": "compositeTopic"}[kind]
	g.line(`%s <%s name=%q%s%s><forwardTo>%s</forwardTo></%[2]s>`, g.sometimes(5, "outer-")+"rule", element, name,
		g.sometimes(3, ` forwardOnly="false"`), g.sometimes(4, ` sendWhenNotMatched="true"`), strings.Join(list, ""))
}

func (g *generator) virtualTopic(level int) {
	name := g.name(level)
	covered := g.of(name, g.pattern(name))
	if !g.reserve(covered) {
		return
	}
	g.count++
	prefix, postfix := fmt.Sprintf("$.C%d.", g.count)+g.of("*.", "*.", "*.*.", ""), g.sometimes(5, g.of(".q", ".*"))
	g.line(`rule <virtualTopic name=%q prefix=%q postfix=%q%s/>`, covered, prefix, postfix, g.sometimes(3, ` selectorAware="true"`))
	g.sources = append(g.sources, "topic://"+name)
	queue := strings.ReplaceAll(prefix+name+postfix, "*", "A")
	g.targets = append(g.targets, "queue://"+queue, "queue://"+queue)
	switch n := g.IntN(4); {
	case n == 0:
		g.composite("queue", queue, level)
	case g.mirrored || postfix != "" || !strings.Contains(prefix, "*"):
	case n == 1:
		g.targets = append(g.targets, "queue://"+prefix+name)
	case n == 2:
		g.targets = append(g.targets, "queue://"+strings.ReplaceAll(prefix, "*", "B")+g.pattern(name))
	}
}

func (g *generator) policies() {
	for _, kind := range []string{"queue", "topic"} {
		options := `enableAudit="false" processNonPersistent=` + g.of(`"true"`, `"false"`)
		strategy := g.of(
			`<sharedDeadLetterStrategy `+options+`><deadLetterQueue><queue physicalName="$.D.all"/></deadLetterQueue></sharedDeadLetterStrategy>`,
			`<individualDeadLetterStrategy `+options+` queuePrefix="$.D.q." topicPrefix="$.D.t."`+g.sometimes(3, ` queueSuffix=".dead"`)+
				g.sometimes(3, ` useQueueForQueueMessages="false"`)+g.sometimes(3, ` destinationPerDurableSubscriber="true"`)+`/>`)
		advisories := ""
		for _, name := range []string{"advisoryForConsumed", "advisoryForDelivery", "advisoryForDispatched", "sendAdvisoryIfNoConsumers", "includeBodyForAdvisory"} {
			advisories += g.sometimes(3, " "+name+`="true"`)
		}
		g.line(`policy <policyEntry %s="$.>"%s><deadLetterStrategy>%s</deadLetterStrategy></policyEntry>`, kind, advisories, strategy)
	}
	if g.IntN(3) == 0 {
		g.line(`rule <compositeQueue name="$.D.>"%s><forwardTo><queue physicalName="$.E.dead"/></forwardTo></compositeQueue>`, g.sometimes(2, ` forwardOnly="false"`))
	}
}

func (g *generator) clients() {
	expiry := g.sometimes(4, "expires")
	g.failure = map[string]string{"": "answer=reject", "expires": "answer=expire"}[expiry]
	known := slices.Concat(g.sources, g.targets, g.targets)
	if source := g.of(g.sources...); g.IntN(4) == 0 && !g.mirrored {
		// ActiveMQ overlooks some of the consumers that are older than a destination with wildcards.
		pattern := g.pattern(source)
		g.line("send m0 %s k=0 %s", pattern, expiry)
		g.sources, g.backlog = append(g.sources, pattern), pattern
	}
	g.line("subscribe watcher topic://ActiveMQ.Advisory.*.*.$.> via=%s", g.of("openwire", "openwire", "stomp transformation=jms-json", "amqp", "mqtt"))
	g.line("subscribe dead queue://$.D.>,$.E.>")
	g.line("subscribe notice topic://$.D.>")
	for range 4 + g.IntN(4) {
		g.subscribe(g.of(known...))
	}
	for n := range 4 + g.IntN(3) {
		to := g.of(g.sources...)
		if other := g.of(known...); g.IntN(5) == 0 && other != to && !strings.ContainsAny(other, "*>") {
			to += "," + strings.TrimPrefix(other, to[:len("queue://")])
		}
		g.line("send m%d %s k=%d %s %s %s", n+1, to, 1+g.IntN(3), expiry, g.of("persistent", "persistent", ""), g.sometimes(4, "transacted"))
		switch g.IntN(8) {
		case 0:
			g.subscribe(g.of(known...))
		case 1:
			if len(g.open) > 0 {
				g.line("close %s", g.open[0])
				g.open = g.open[1:]
			}
		}
	}
}

func (g *generator) subscribe(to string) {
	if name, ok := strings.CutPrefix(to, "queue://"); ok && g.mirrored && g.IntN(3) == 0 {
		to = "topic://" + name + ".M"
	}
	if g.IntN(4) == 0 && !strings.Contains(to, "$.C") {
		to = g.pattern(to)
	}
	g.count++
	name, options := fmt.Sprintf("r%d", g.count), g.of("", "", "via=stomp", "answer=none", g.failure)
	if options == "via=stomp" && strings.HasPrefix(to, "queue") && strings.ContainsAny(to, "*>") {
		options = "" // ActiveMQ does not attach such a consumer to some targets of virtual destinations
	}
	if options == "via=stomp" && strings.HasPrefix(to, "queue") && wildcard.Overlap(g.backlog, to) {
		options = "" // ActiveMQ attaches such a consumer, but dispatches the backlog only at the queue's next event
	}
	if strings.HasPrefix(to, "topic") && options != "via=stomp" {
		options += g.sometimes(2, " durable")
	}
	if options == "answer=expire durable" && strings.Contains(g.script.String(), options) {
		options = "answer=none durable" // ActiveMQ dead-letters an expired message for only one subscription
	}
	if options == "" || options == " durable" {
		g.open = append(g.open, name)
	}
	g.line("subscribe %s %s %s %s", name, to, options, g.sometimes(4, "selector="+g.selector()))
}
