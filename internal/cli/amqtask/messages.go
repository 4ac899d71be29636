package amqtask

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/message"
)

// wildcardComparison matches a comparison with a string literal that contains * or ?, as --msgsel
// allows. It also matches the other literals, to skip them.
var wildcardComparison = regexp.MustCompile(`\s*=\s*('[^']*[*?][^']*')|'[^']*'`)

var likeWildcards = strings.NewReplacer("*", "%", "?", "_")

// expandWildcards turns the comparisons with * or ? in a condition into LIKE. * matches any text, and ? one character.
func expandWildcards(condition string) string {
	return wildcardComparison.ReplaceAllStringFunc(condition, func(m string) string {
		if m[0] == '\'' {
			return m
		}
		return " LIKE " + likeWildcards.Replace(wildcardComparison.FindStringSubmatch(m)[1])
	})
}

// purgeWildcards matches the conditions in which ActiveMQ's purge allows wildcards.
var purgeWildcards = regexp.MustCompile(`^[^=]*='.*[*?].*'$`)

// expandForPurge converts a condition as ActiveMQ's purge does, so that a script removes the same messages as before.
// Only the first comparison becomes LIKE, and p = '*' stays literal.
func expandForPurge(condition string) string {
	if !purgeWildcards.MatchString(condition) {
		return condition
	}
	return strings.Replace(likeWildcards.Replace(condition), "=", " LIKE ", 1)
}

// selector converts the values of --msgsel to a JMS selector. Commas separate conditions that must all be true.
func (t *run) selector(expand func(condition string) string) string {
	var all []string
	for _, s := range t.selectors {
		start, inside := 0, false
		for i, r := range s + "," {
			switch {
			case r == '\'':
				inside = !inside
			case r == ',' && (!inside || i == len(s)):
				if one := strings.TrimSpace(expand(s[start:i])); one != "" {
					all = append(all, one)
				}
				start = i + 1
			}
		}
	}
	if len(all) < 2 {
		return strings.Join(all, "")
	}
	return "(" + strings.Join(all, ") AND (") + ")"
}

// queues returns the queues that the arguments name. The arguments may contain the wildcards * and
// ?, which match no internal queue.
func (t *run) queues(ctx context.Context) ([]string, error) {
	if len(t.args) == 0 {
		return nil, UsageError{errors.New("a queue name is required")}
	}
	var all []string
	for _, a := range t.args {
		kind, name := t.SplitName(a)
		if kind != "" && kind != "queue" {
			return nil, UsageError{fmt.Errorf("%s: expected the name of a queue", a)}
		}
		if !strings.ContainsAny(name, "*?") { // look up the exact name, because an MBean name encodes a:b as a_b and could refer to another queue
			var one api.Destination
			if err := t.API(ctx, http.MethodGet, []string{"queues", name}, nil, nil, &one); err != nil {
				return nil, err
			}
			all = append(all, one.Name)
			continue
		}
		beans, err := t.read(ctx, objectName("Queue", name), "Name")
		if err != nil {
			return nil, err
		}
		for _, b := range beans {
			if name := fmt.Sprint(b.attributes["Name"]); !policy.IsMigrationQueue(message.Destination{Kind: message.Queue, Name: name}) {
				all = append(all, name)
			}
		}
	}
	return all, nil
}

// checkUnambiguous returns an error if the prefix of an argument, such as queue/, may be part of the names that it selects.
func (t *run) checkUnambiguous(ctx context.Context, arg string) error {
	_, refusal := t.NameToChange(ctx, "queue", arg)
	wildcard := strings.IndexAny(arg, "*?")
	if refusal == nil || wildcard < 0 {
		return refusal
	}
	beans, err := t.read(ctx, objectName("Queue", "*"), "Name")
	for _, b := range beans {
		if strings.HasPrefix(fmt.Sprint(b.attributes["Name"]), arg[:wildcard]) {
			return refusal
		}
	}
	return err
}

func purgeQueues(ctx context.Context, t *run) error {
	for _, a := range t.args {
		if err := t.checkUnambiguous(ctx, a); err != nil {
			return err
		}
	}
	queues, err := t.queues(ctx)
	if err != nil {
		return err
	}
	selector, do, body := t.selector(expandForPurge), "purge", any(nil)
	if selector != "" {
		do, body = "remove", api.Selection{Selector: selector}
	}
	query := url.Values{"force": {fmt.Sprint(t.force)}}
	if t.force { // ActiveMQ's task concerns only pending messages
		query.Set("keepHistory", "true")
	}
	var failures []error
	for _, q := range queues {
		var preview api.Preview
		var done api.Change
		switch path := []string{"preview", "queues", q, do}; {
		case t.dryRun:
			if err = t.API(ctx, http.MethodPost, path, query, body, &preview); err == nil {
				fmt.Fprintf(t.Out, "INFO: Dry run for queue %s: %s\n", t.Escape(q), preview)
				if skipped := preview.Expected.Busy + preview.Expected.Left; skipped > 0 {
					err = fmt.Errorf("%d messages would be skipped", skipped)
				}
			}
		case selector == "":
			fmt.Fprintf(t.Out, "INFO: Purging all messages in queue: %s\n", t.Escape(q))
			err = t.API(ctx, http.MethodPost, path[1:], query, nil, nil)
		default:
			if err = t.API(ctx, http.MethodPost, path[1:], query, body, &done); err == nil {
				fmt.Fprintf(t.Out, "INFO: Removed: %d messages for message selector (%s)\n", done.Done, selector)
			}
		}
		if err == nil && !t.dryRun {
			err = t.resetStatistics(ctx, q)
		}
		if err != nil {
			failures = append(failures, fmt.Errorf("queue %s: %w", t.Escape(q), err))
		}
	}
	return errors.Join(failures...)
}

// resetStatistics resets the statistics of a queue if --reset was given.
func (t *run) resetStatistics(ctx context.Context, queue string) error {
	if !t.reset {
		return nil
	}
	pattern := queue
	if at := strings.IndexAny(queue, ":,'\"\n?=*"); at >= 0 { // the name of an MBean encodes these characters
		pattern = queue[:at] + "*"
	}
	beans, err := t.read(ctx, objectName("Queue", pattern), "Name")
	for _, b := range beans {
		if t.invoke = "resetStatistics"; b.attributes["Name"] == queue {
			err = errors.Join(err, t.invokeOperation(ctx, b.name))
		}
	}
	return err
}

func browseQueues(ctx context.Context, t *run) error {
	queues, err := t.queues(ctx)
	if err != nil {
		return err
	}
	var damaged api.Damaged
	for _, q := range queues {
		query := url.Values{"selector": {t.selector(expandWildcards)}, "limit": {"1000"}, "whole": {"true"}}
		for more := true; more; {
			var part api.Messages
			if err := t.API(ctx, http.MethodGet, []string{"queues", q, "messages"}, query, nil, &part); err != nil {
				return err
			}
			for i := range part.Items {
				t.showMessage(&part.Items[i])
			}
			damaged.Add(part.Damaged)
			query.Set("after", part.Next)
			more = part.Next != ""
		}
	}
	return damaged.Err()
}

// byName returns the first value of each name, as a Java map would have it.
func byName(all []message.Property) map[string]any {
	values := make(map[string]any, len(all))
	for _, p := range slices.Backward(all) {
		values[p.Name] = p.Value
	}
	return values
}

// showMessage prints a message as ActiveMQ's browse does.
func (t *run) showMessage(m *api.Message) {
	mode := "non-persistent"
	if m.Persistent {
		mode = "persistent"
	}
	millis := func(at interface{ UnixMilli() int64 }, present bool) int64 {
		if !present {
			return 0
		}
		return at.UnixMilli()
	}
	_, queue := t.SplitName(m.Destination)
	headers := [][2]any{{"JMSMessageID", m.ID}, {"JMSDestination", queue}, {"JMSDeliveryMode", mode}, {"JMSPriority", m.Priority}, {"JMSTimestamp", millis(m.Sent, m.Sent != nil)},
		{"JMSExpiration", millis(m.Expires, m.Expires != nil)}, {"JMSRedelivered", m.Redelivered}}
	for _, h := range [][2]any{{"JMSReplyTo", m.ReplyTo}, {"JMSCorrelationID", m.CorrelationID}, {"JMSType", m.Type}, {"JMSXGroupID", m.Group}} {
		if h[1] != "" {
			headers = append(headers, h)
		}
	}
	body := [][2]any{{"JMSText", m.Body.Text}}
	if m.Body.Kind != "text" {
		raw, err := json.Marshal(m.Body)
		if err != nil {
			raw = []byte(err.Error())
		}
		body = [][2]any{{"JMSBody", string(raw)}}
	}
	var custom [][2]any
	properties := byName(m.Properties)
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		custom = append(custom, [2]any{name, properties[name]})
	}
	for _, part := range []struct {
		view, title string
		fields      [][2]any
	}{{"header", "JMS_HEADER_FIELD:", headers}, {"custom", "JMS_CUSTOM_FIELD:", custom}, {"body", "JMS_BODY_FIELD:", body}} {
		for _, f := range part.fields {
			name := fmt.Sprint(f[0])
			if len(t.view) == 0 || slices.Contains(t.view, part.view) || slices.Contains(t.view, name) || slices.Contains(t.view, part.view+":"+name) {
				t.printValue(part.title+name, f[1])
			}
		}
	}
	fmt.Fprintln(t.Out)
}
