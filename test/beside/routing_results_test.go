package beside

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/codec/amqp"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// A record is one observation: a received message, a refusal, or the counters of a destination.
// The field "" has its kind. Its text is "KIND NAME=VALUE...".
type record map[string]string

// add adds a value. The parts of a nested value get dotted names.
func (r record) add(name string, value any) {
	part := func(key, v any) { r.add(strings.TrimPrefix(fmt.Sprint(name, ".", key), "."), v) }
	switch v := value.(type) {
	case nil:
	case map[string]any:
		for key := range v {
			part(key, v[key])
		}
	case amqp.Map:
		for _, p := range v {
			part(p.Key, p.Value)
		}
	case amqp.Value:
		r.add(name, v.Value)
	default:
		r[name] = fmt.Sprint(v)
	}
}

func parseRecord(line string) record {
	words := strings.Fields(line)
	r := record{"": words[0]}
	for _, word := range words[1:] {
		name, value, _ := strings.Cut(word, "=")
		r[name] = value
	}
	return r
}

var (
	// generated matches the fields whose values differ between two runs. Only their presence counts.
	generated = regexp.MustCompile(`(^|\.)(message-id|subscription|originBroker(Id|URL)|orignalMessageId|[cC]onsumerId|[cC]onnectionId|value|producerSequenceId|brokerInTime|transformation-error)$`)
	// internal matches the fields of ActiveMQ's Java objects that describe no message or client.
	internal = regexp.MustCompile(`^body\.(.*\.)?(commandId|responseRequired|size|\w+ination\.map|brokerOutTime|brokerSequenceId|lastDeliveredSequenceId|readOnly\w+|(marshalledP|p)roperties|(originalT|t)ransactionId)(\.|$)`)
)

// formatRecords returns the sorted lines of the records. It omits zero values.
func formatRecords(all []record) (lines []string) {
	for _, r := range all {
		line := r[""]
		for _, name := range slices.Sorted(maps.Keys(r)) {
			switch value := strings.Join(strings.Fields(r[name]), "_"); {
			case name == "" || value == "" || value == "0" || value == "false" || matches(internal, name):
			case matches(generated, name):
				line += " " + name + "=…"
			default:
				line += " " + name + "=" + value
			}
		}
		lines = append(lines, line+"\n")
	}
	slices.Sort(lines)
	return lines
}

var matched = map[[2]string]bool{}

// matches caches the results of a pattern, because few field names occur very often.
func matches(pattern *regexp.Regexp, name string) bool {
	key := [2]string{pattern.String(), name}
	if _, known := matched[key]; !known {
		matched[key] = pattern.MatchString(name)
	}
	return matched[key]
}

// unlisted returns the lines in which two results differ, apart from the listed differences.
func unlisted(script, theirs, ours string) string {
	var both [2][]record
	for i, text := range []string{theirs, ours} {
		for line := range strings.Lines(text) {
			both[i] = append(both[i], parseRecord(line))
		}
	}
	for _, difference := range listed {
		difference.remove(script, &both)
	}
	surplus := map[string]int{}
	for i, all := range both {
		for _, line := range formatRecords(all) {
			surplus[line] += 2*i - 1
		}
	}
	diff := ""
	for _, line := range slices.Sorted(maps.Keys(surplus)) {
		diff += strings.Repeat("- "+line, max(-surplus[line], 0)) + strings.Repeat("+ "+line, max(surplus[line], 0))
	}
	return diff
}

// listed has the rows of docs/reference/activemq.md that scripts can meet. Each function removes the
// effect of its row from the results of ActiveMQ and Quorate.
var listed = []struct {
	row    string
	remove func(script string, both *[2][]record)
}{
	{"The properties and body of an advisory", removeExtraFields},
	{"A consumer that is not slow", func(_ string, both *[2][]record) {
		both[0] = slices.DeleteFunc(both[0], func(r record) bool { subject, _ := r.advisory(); return subject == "SlowConsumer" })
	}},
	{"`MessageConsumed` and `Expired` for a topic", func(script string, both *[2][]record) {
		// ActiveMQ omits both for non-durable subscribers, and reports an unselected message as consumed.
		omitsExpired := regexp.MustCompile(`(?m)topic:.* answer=expire( selector.*)?$`).MatchString(script)
		for side := range both {
			both[side] = slices.DeleteFunc(both[side], func(r record) bool {
				return strings.Contains(r["destination"], ".MessageConsumed.Topic.") || omitsExpired && strings.Contains(r["destination"], ".Expired.Topic.")
			})
		}
	}},
	{"The properties of a dead letter", func(script string, both *[2][]record) {
		for _, r := range slices.Concat(both[:]...) {
			for _, added := range []string{"originalSubscription", "quorate-original-topic"} {
				delete(r, added)
				delete(r, "body."+added)
			}
			delete(r, "body.originalExpiration")
			if mirrorLine.MatchString(script) || strings.Contains(script, `name="$.D`) {
				delete(r, "originalExpiration") // ActiveMQ drops it from each copy
			}
		}
	}},
	{"`original-destination` of a send to several destinations", func(_ string, both *[2][]record) {
		prefixes := strings.NewReplacer(",/queue/", ",", ",/topic/", ",", ",queue://", ",", ",topic://", ",")
		for _, r := range slices.Concat(both[:]...) {
			if r["subscription"] != "" {
				r["original-destination"] = prefixes.Replace(r["original-destination"])
			}
		}
	}},
	{"A destination with wildcards in its name", func(script string, both *[2][]record) {
		// ActiveMQ's counts include consumers that are not attached, and count some twice.
		for _, r := range slices.Concat(both[:]...) {
			_, about := r.advisory()
			if slices.ContainsFunc(both[0], func(o record) bool { return wildcard.IsPattern(o["of"]) && wildcard.Overlap(o["of"], about) }) {
				delete(r, "consumerCount")
			}
			if wildcard.IsPattern(r["of"]) {
				delete(r, "ConsumerCount")
			}
		}
		// A STOMP subscription creates a topic for its pattern. Later versions of ActiveMQ have fixed that.
		both[0] = slices.DeleteFunc(both[0], func(r record) bool {
			return wildcard.IsPattern(r["of"]) && strings.Contains(script, r["of"]+" via=stomp") && r["EnqueueCount"] == "" &&
				!slices.ContainsFunc(both[1], func(o record) bool { return o["of"] == r["of"] })
		})
	}},
	{"Two rules for a queue, after `<mirroredQueue>`", func(script string, both *[2][]record) {
		for _, r := range slices.Concat(both[:]...) {
			for name, value := range r {
				if queue, ok := strings.CutSuffix(value, ".M"); ok && strings.Contains(name, "original") && strings.HasPrefix(script, "mirror first") {
					r[name] = strings.Replace(queue, "topic://", "queue://", 1)
					if parent, ok := strings.CutSuffix(name, ".string"); ok {
						r[parent+".@class"] = "ActiveMQQueue"
					}
				}
			}
		}
	}},
	{"A message that reaches a destination or subscription over several routes", removeRepetitions},
	{"`EnqueueCounter` of a durable subscription with wildcards", func(_ string, both *[2][]record) {
		for _, r := range both[0] {
			if pending, err := strconv.Atoi(r["PendingQueueSize"]); err == nil {
				dispatched, _ := strconv.Atoi(r["DispatchedCounter"]) // omitted if 0
				r.add("EnqueueCounter", dispatched+pending)
			}
		}
	}},
}

func TestRoutingDifferencesAreListed(t *testing.T) {
	for _, difference := range listed {
		if !inTable(t, difference.row) {
			t.Errorf("docs/reference/activemq.md has no row %q", difference.row)
		}
	}
}

// advisory returns the subject of an advisory and the destination that it is about, or "".
func (r record) advisory() (subject, about string) {
	name, ok := strings.CutPrefix(r["destination"], "topic://ActiveMQ.Advisory.")
	if !ok {
		name, ok = strings.CutPrefix(r["original-destination"], "topic://ActiveMQ.Advisory.")
	}
	if parts := strings.SplitN(name, ".", 3); ok && len(parts) == 3 {
		return parts[0], strings.ToLower(parts[1]) + "://" + parts[2]
	}
	return "", ""
}

// removeExtraFields removes Quorate's additions from the advisories, unless ActiveMQ sets the same field for that subject.
func removeExtraFields(_ string, both *[2][]record) {
	extra := strings.Fields(`event timestamp orignalDestination orignalMessageId original-destination connectionId consumerId clientId protocol remoteAddress
		prefetchSize priority selector subscriptionName body bytes x-opt-jms-msg-type`)
	shared := map[string]bool{}
	for side, all := range both {
		for _, r := range all {
			subject, _ := r.advisory()
			if subject == "" {
				continue
			}
			delete(r, "class")
			for _, name := range extra {
				if key := r["by"] + subject + name; side == 0 {
					shared[key] = shared[key] || r[name] != ""
				} else if !shared[key] {
					delete(r, name)
				}
			}
			if subject == "NoConsumer" { // ActiveMQ sets it only for a forwarded message
				delete(r, "original-destination")
			}
		}
	}
}

// removeRepetitions handles the messages that Routing.java has seen twice in one place. ActiveMQ
// delivers some of the repetitions, and the order of its hash tables decides which route comes
// first. Each receiver must still get the message from Quorate exactly once.
func removeRepetitions(_ string, both *[2][]record) {
	twice := map[string]bool{}     // places, messages, and both together
	displaced := map[string]bool{} // ActiveMQ has dead-lettered the repetition, and drops later dead letters with that id
	for _, r := range both[0] {
		if strings.Contains(strings.ToLower(r["dlqDeliveryFailureCause"]), "duplicate") {
			displaced[r["correlation-id"]] = true
		}
		if r[""] == "twice" {
			twice[r["of"]], twice[r["message"]], twice[r["of"]+r["message"]] = true, true, true
		}
	}
	isDead := func(r record) bool { return r["dlqDeliveryFailureCause"] != "" && twice[r["correlation-id"]] }
	for _, r := range slices.Concat(both[:]...) {
		if isDead(r) {
			for _, name := range []string{r["destination"], r["original-destination"]} {
				twice[name], twice[strings.Replace(name, "queue", "topic", 1)+".M"] = true, true
			}
		}
	}
	for side := range both {
		seen := map[string]bool{}
		both[side] = slices.DeleteFunc(both[side], func(r record) bool {
			if _, about := r.advisory(); about+r["of"] != "" {
				return twice[about+r["of"]]
			}
			if !twice[r["destination"]+r["correlation-id"]] && !isDead(r) {
				return false
			}
			if isDead(r) && displaced[r["correlation-id"]] {
				return true
			}
			delete(r, "original-destination")
			if isDead(r) || strings.HasPrefix(r["destination"], "topic") {
				delete(r, "destination")
			}
			repeated := seen[fmt.Sprint(r)]
			seen[fmt.Sprint(r)] = true
			return repeated && (side == 0 || isDead(r))
		})
	}
}
