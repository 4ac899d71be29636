package amqtask

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/message"
)

// A bean is an MBean with the attributes that Jolokia returned.
type bean struct {
	name       string
	attributes map[string]any
}

// read returns the MBeans that match an object name, which may contain wildcards. Without
// attributes, it reads all attributes.
func (t *run) read(ctx context.Context, name string, attributes ...string) ([]bean, error) {
	request := map[string]any{"type": "read", "mbean": name}
	if len(attributes) > 0 {
		request["attribute"] = attributes
	}
	request["config"] = map[string]any{"ignoreErrors": true}
	var answer struct {
		Status int
		Error  string
		Value  map[string]any
	}
	err := t.Jolokia(ctx, request, &answer)
	switch {
	case err != nil:
		return nil, err
	case answer.Status == http.StatusNotFound:
		return nil, nil
	case answer.Status != http.StatusOK:
		return nil, errors.New(answer.Error)
	}
	if !strings.ContainsAny(name, "*?") {
		return []bean{{name, answer.Value}}, nil
	}
	var all []bean
	for _, n := range slices.Sorted(maps.Keys(answer.Value)) {
		attributes, _ := answer.Value[n].(map[string]any)
		all = append(all, bean{n, attributes})
	}
	return all, nil
}

// search returns the names of the MBeans that match an object name with wildcards.
func (t *run) search(ctx context.Context, name string) ([]string, error) {
	var answer struct {
		Status int
		Error  string
		Value  []string
	}
	err := t.Jolokia(ctx, map[string]any{"type": "search", "mbean": name}, &answer)
	if err == nil && answer.Status != http.StatusOK {
		err = errors.New(answer.Error)
	}
	return answer.Value, err
}

// key returns a key property of the MBean's object name.
func (b *bean) key(name string) string {
	_, properties, _ := strings.Cut(b.name, ":")
	for p := range strings.SplitSeq(properties, ",") {
		if n, v, _ := strings.Cut(p, "="); n == name {
			return v
		}
	}
	return ""
}

// sortKeys returns the same text for all object names that differ only in the order of their keys.
func sortKeys(name string) string {
	domain, properties, _ := strings.Cut(name, ":")
	return domain + ":" + strings.Join(slices.Sorted(strings.SplitSeq(properties, ",")), ",")
}

// javaText formats a value as Java's toString does.
func javaText(v any) string {
	switch v := v.(type) {
	case nil:
		return "null"
	case message.Char:
		return string(rune(v))
	case []byte:
		return base64.StdEncoding.EncodeToString(v)
	case []message.Property:
		return javaText(byName(v))
	case map[string]any:
		var parts []string
		for _, k := range slices.Sorted(maps.Keys(v)) {
			parts = append(parts, k+"="+javaText(v[k]))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case []any:
		parts := make([]string, len(v))
		for i := range v {
			parts[i] = javaText(v[i])
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case float64:
		if text, err := json.Marshal(v); err == nil {
			return string(text)
		}
	}
	return fmt.Sprint(v)
}

func (t *run) printValue(name string, v any) {
	fmt.Fprintf(t.Out, "%s = %s\n", t.Escape(name), t.Escape(javaText(v)))
}

const anyBroker = "org.apache.activemq:type=Broker,brokerName=*"

func listBrokers(ctx context.Context, t *run) error {
	all, err := t.read(ctx, anyBroker, "BrokerName")
	for _, b := range all {
		t.printValue("brokerName", b.key("brokerName"))
		fmt.Fprintln(t.Out)
	}
	return err
}

func statBroker(ctx context.Context, t *run) error {
	shown := []string{"BrokerName", "TotalEnqueueCount", "TotalDequeueCount", "TotalMessageCount", "TotalConsumerCount", "Uptime"}
	all, err := t.read(ctx, anyBroker, shown...)
	if err != nil {
		return err
	}
	if len(t.args) > 0 {
		all = slices.DeleteFunc(all, func(b bean) bool { return b.key("brokerName") != t.args[0] })
	}
	if len(all) == 0 {
		return fmt.Errorf("there is no broker named %s", strings.Join(t.args, " "))
	}
	for _, b := range all {
		for _, a := range shown {
			t.printValue(a, b.attributes[a])
		}
		fmt.Fprint(t.Out, "\n\n")
	}
	t.view = []string{"Name", "destinationName", "destinationType", "EnqueueCount", "DequeueCount", "ConsumerCount", "DispatchCount"}
	t.include, t.attributes = []string{objectName("Queue", "*")}, t.view // read only these attributes, because there may be 100,000 queues
	return queryBeans(ctx, t)
}

func statDestinations(ctx context.Context, t *run) error {
	kinds := []string{"Queue", "Topic"}
	if len(t.args) > 0 {
		switch strings.ToLower(t.args[0]) {
		case "queues", "queue":
			kinds = kinds[:1]
		case "topics", "topic":
			kinds = kinds[1:]
		default:
			return UsageError{fmt.Errorf("dstat %s: expected queues, topics or no argument", t.args[0])}
		}
	}
	columns := []struct{ title, attribute string }{{"Queue Size", "QueueSize"}, {"Producer #", "ProducerCount"}, {"Consumer #", "ConsumerCount"}, {"Enqueue #", "EnqueueCount"},
		{"Dequeue #", "DequeueCount"}, {"Forward #", "ForwardCount"}, {"Memory %", "MemoryPercentUsage"}, {"Inflight #", "InFlightCount"}}
	if len(kinds) != 1 || kinds[0] != "Queue" {
		columns = columns[:len(columns)-1]
	}
	var all []bean
	attributes := []string{"Name"}
	fmt.Fprintf(t.Out, "%-50s", "Name")
	for _, c := range columns {
		attributes = append(attributes, c.attribute)
		fmt.Fprintf(t.Out, "  %10s", c.title)
	}
	fmt.Fprintln(t.Out)
	for _, kind := range kinds {
		some, err := t.read(ctx, objectName(kind, "*"), attributes...)
		if err != nil {
			return err
		}
		all = append(all, some...)
	}
	slices.SortFunc(all, func(a, b bean) int {
		return cmp.Compare(fmt.Sprint(a.attributes["Name"]), fmt.Sprint(b.attributes["Name"]))
	})
	for _, b := range all {
		fmt.Fprintf(t.Out, "%-50s", t.Escape(fmt.Sprint(b.attributes["Name"])))
		for _, c := range columns {
			fmt.Fprintf(t.Out, "  %10s", javaText(b.attributes[c.attribute]))
		}
		fmt.Fprintln(t.Out)
	}
	return nil
}

// plainDestination matches the object name of -xQQueue or -xQTopic with a name that needs no encoding.
// Such an exclusion may match nothing, as that of a dead letter queue does before the first dead letter.
var plainDestination = regexp.MustCompile(`^` + regexp.QuoteMeta(anyBroker) + `,destinationType=(Queue|Topic),destinationName=[\pL\d_.*?-]+$`)

func queryBeans(ctx context.Context, t *run) error {
	if len(t.include) == 0 {
		t.include = []string{"org.apache.activemq:*"}
	}
	skip := map[string]bool{}
	for _, name := range t.exclude {
		all, err := t.search(ctx, name)
		if err != nil {
			return err
		}
		if t.invoke != "" && len(all) == 0 && !plainDestination.MatchString(name) {
			return UsageError{fmt.Errorf("the exclusion %s matches no MBean, so nothing was invoked: correct or omit it", name)}
		}
		for _, n := range all {
			skip[sortKeys(n)] = true
		}
	}
	for _, name := range t.include {
		all, err := t.read(ctx, name, t.attributes...)
		if err != nil {
			return err
		}
		for _, b := range all {
			id := sortKeys(b.name)
			if skip[id] {
				continue
			}
			skip[id] = true
			if t.invoke == "" {
				t.show(&b)
			} else if err := t.invokeOperation(ctx, b.name); err != nil {
				return err
			}
		}
	}
	return nil
}

// invokeOperation invokes the operation in --invoke on an MBean, and prints the result as ActiveMQ
// does. Commas separate the operation and its arguments.
func (t *run) invokeOperation(ctx context.Context, name string) error {
	words := strings.Split(t.invoke, ",")
	request := map[string]any{"type": "exec", "mbean": name, "operation": words[0], "arguments": words[1:]}
	var answer struct {
		Status int
		Error  string
		Value  any
	}
	if err := t.Jolokia(ctx, request, &answer); err != nil {
		return err
	}
	if answer.Status != http.StatusOK {
		return fmt.Errorf("%s of %s: %s", words[0], name, answer.Error)
	}
	_, err := fmt.Fprintf(t.Out, "[%s].%s = %s\n", t.Escape(name), t.Escape(t.invoke), t.Escape(javaText(answer.Value)))
	return err
}

// show prints the key properties and the attributes of an MBean, filtered by --view.
func (t *run) show(b *bean) {
	_, properties, _ := strings.Cut(b.name, ":")
	for p := range strings.SplitSeq(properties, ",") {
		if name, value, _ := strings.Cut(p, "="); len(t.view) == 0 || slices.Contains(t.view, name) {
			t.printValue(name, value)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(b.attributes)) {
		if len(t.view) == 0 || slices.Contains(t.view, name) {
			t.printValue(name, b.attributes[name])
		}
	}
	fmt.Fprintln(t.Out)
}
