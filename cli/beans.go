package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/console"
)

// ActiveMQ's administrative tasks show attributes of MBeans. Here the node answers in Jolokia's protocol
// at its local socket, so the tasks need no address and no password.

// A beanTask is a task with its options, which are those of ActiveMQ.
type beanTask struct {
	sockets
	out io.Writer

	wanted, unwanted []string // object names, with wildcards
	view             []string // attributes, all if empty
	asked            []string // of these, if no others have to be read; all if empty
	selectors        []string
	reset            bool
	invoke           string // an operation of each bean, instead of its attributes
	args             []string
}

// beanTasks are the tasks by name.
var beanTasks = map[string]struct {
	about string
	run   func(context.Context, *beanTask) error
}{
	"list":   {"Name the broker", listBrokers},
	"bstat":  {"Show what the broker does", statBroker},
	"dstat":  {"Show what the destinations do: all, queues or topics", statDestinations},
	"query":  {"Show attributes of queues, topics and everything else", queryBeans},
	"browse": {"Show the messages of queues", browseQueues},
	"purge":  {"Remove the messages of queues", purgeQueues},
}

func beanTaskCommands() []*cobra.Command {
	var all []*cobra.Command
	for _, name := range slices.Sorted(maps.Keys(beanTasks)) {
		task := beanTasks[name]
		all = append(all, &cobra.Command{
			Use: name, Short: task.about, GroupID: "task", DisableFlagParsing: true,
			Long: task.about + `. The master of this machine's node answers.

Options, as in ActiveMQ: -Q<type>=<name>, -xQ<type>=<name>, --objname, --xobjname, --view,
--msgsel, -V<header|custom|body>, --invoke, --reset. --config and --data say which node is meant.`,
			RunE: func(c *cobra.Command, args []string) error {
				t := &beanTask{out: c.OutOrStdout()}
				if help, err := t.parse(args); help {
					return c.Help()
				} else if code := exit(0); errors.As(err, &code) {
					return code
				} else if err != nil {
					return usageError{err}
				}
				return task.run(c.Context(), t)
			},
		})
	}
	return all
}

// parse reads options that no library reads: -QQueue=orders.
func (t *beanTask) parse(args []string) (help bool, err error) {
	valued := map[string]func(string) error{
		"--view": func(v string) error { t.view = append(t.view, strings.Split(v, ",")...); return nil }, "--msgsel": t.selects,
		"--objname": func(v string) error { t.wanted = append(t.wanted, inDomain(v)); return nil }, "--xobjname": func(v string) error { t.unwanted = append(t.unwanted, inDomain(v)); return nil },
		"--config": func(v string) error { t.file = v; return nil }, "--data": func(v string) error { t.data = append(t.data, v); return nil },
		"--jmxurl": here, "--amqurl": here, "--jmxuser": nil, "--jmxpassword": nil, "--pid": nil, "--user": nil, "--password": nil,
		"--factory": nil, "--passwordFactory": nil, "--invoke": func(v string) error { t.invoke = v; return nil },
	}
	for i := 0; i < len(args); i++ {
		name, value, given := strings.Cut(args[i], "=")
		take, known := valued[name]
		switch {
		case args[i] == "--version":
			fmt.Fprintln(t.out, "quorate "+Version)
			return false, exit(0)
		case args[i] == "-h" || args[i] == "-?" || args[i] == "--help":
			return true, nil
		case known:
			if !given {
				if i++; i == len(args) {
					return false, usagef("%s: want a value", name)
				}
				value = args[i]
			}
			if take != nil {
				err = errors.Join(err, take(value))
			}
		case strings.HasPrefix(name, "-Q") && given:
			t.wanted = append(t.wanted, beanOf(name[2:], value))
		case strings.HasPrefix(name, "-xQ") && given:
			t.unwanted = append(t.unwanted, beanOf(name[3:], value))
		case strings.HasPrefix(name, "-V"):
			t.view = append(t.view, strings.Split(name[2:], ",")...)
		case name == "--reset":
			t.reset = true
		case name == "--jmxlocal":
		case strings.HasPrefix(name, "-"):
			return false, fmt.Errorf("unrecognized option: %s", name)
		default:
			t.args = append(t.args, args[i])
		}
	}
	return false, err
}

// selects takes a --msgsel. An empty one, as a script makes it of a variable that is not set, would mean all messages.
func (t *beanTask) selects(text string) error {
	if strings.Trim(text, ", ") == "" {
		return usagef("--msgsel: want a condition, such as \"JMSPriority>5\"")
	}
	t.selectors = append(t.selectors, text)
	return nil
}

// here refuses the address of another machine: the node of this one answers.
func here(address string) error {
	text := address[max(strings.LastIndex(address, "rmi://"), 0):]
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || slices.Contains([]string{"localhost", "127.0.0.1", "::1", "0.0.0.0"}, u.Hostname()) {
		return nil
	}
	return fmt.Errorf("%s: the node of this machine answers; run the task on %s, or ask http://%s:8161/api/jolokia", address, u.Hostname(), u.Hostname())
}

// inDomain completes an object name that begins with its properties.
func inDomain(name string) string {
	if before, _, _ := strings.Cut(name, "="); strings.Contains(before, ":") {
		return name
	}
	return "org.apache.activemq:" + name
}

// beanOf returns the object name that -Q means.
func beanOf(kind, name string) string {
	const broker = "org.apache.activemq:type=Broker,brokerName=*"
	switch strings.ToLower(kind) {
	case "queue", "topic":
		return broker + ",destinationType=" + strings.ToUpper(kind[:1]) + strings.ToLower(kind[1:]) + ",destinationName=" + name
	case "broker":
		return "org.apache.activemq:type=Broker,brokerName=" + name
	case "connector":
		return broker + ",connector=clientConnectors,connectorName=" + name
	case "networkconnector":
		return broker + ",connector=networkConnectors,networkConnectorName=" + name
	case "connection":
		return broker + ",connector=clientConnectors,connectorName=*,connectionViewType=clientId,connectionName=" + name
	}
	return broker + "," + kind + "=" + name + ",*"
}

// A bean is what Jolokia says of one.
type bean struct {
	name       string
	attributes map[string]any
}

// read asks for the beans that a name with wildcards means.
func (t *beanTask) read(ctx context.Context, name string, attributes ...string) ([]bean, error) {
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
	err := t.master(ctx, func(m *console.Client) error { return m.Ask(ctx, http.MethodPost, "/api/jolokia", request, &answer) })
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
		of, _ := answer.Value[n].(map[string]any)
		all = append(all, bean{n, of})
	}
	return all, nil
}

// search returns the names of the beans that a name with wildcards means.
func (t *beanTask) search(ctx context.Context, name string) ([]string, error) {
	var answer struct {
		Status int
		Error  string
		Value  []string
	}
	err := t.master(ctx, func(m *console.Client) error {
		return m.Ask(ctx, http.MethodPost, "/api/jolokia", map[string]any{"type": "search", "mbean": name}, &answer)
	})
	if err == nil && answer.Status != http.StatusOK {
		err = errors.New(answer.Error)
	}
	return answer.Value, err
}

// key returns a property of a bean's name.
func (b *bean) key(name string) string {
	_, properties, _ := strings.Cut(b.name, ":")
	for p := range strings.SplitSeq(properties, ",") {
		if n, v, _ := strings.Cut(p, "="); n == name {
			return v
		}
	}
	return ""
}

// javaText writes a value as Java prints it.
func javaText(v any) string {
	switch v := v.(type) {
	case nil:
		return "null"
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

func (t *beanTask) say(name string, v any) {
	fmt.Fprintf(t.out, "%s = %s\n", printable(name), printable(javaText(v)))
}

const theBroker = "org.apache.activemq:type=Broker,brokerName=*"

func listBrokers(ctx context.Context, t *beanTask) error {
	all, err := t.read(ctx, theBroker, "BrokerName")
	for _, b := range all {
		t.say("brokerName", b.key("brokerName"))
		fmt.Fprintln(t.out)
	}
	return err
}

func statBroker(ctx context.Context, t *beanTask) error {
	shown := []string{"BrokerName", "TotalEnqueueCount", "TotalDequeueCount", "TotalMessageCount", "TotalConsumerCount", "Uptime"}
	all, err := t.read(ctx, theBroker, shown...)
	if err != nil {
		return err
	}
	if len(t.args) > 0 {
		all = slices.DeleteFunc(all, func(b bean) bool { return b.key("brokerName") != t.args[0] })
	}
	if len(all) == 0 {
		return fmt.Errorf("there is no broker %s", strings.Join(t.args, " "))
	}
	for _, b := range all {
		for _, a := range shown {
			t.say(a, b.attributes[a])
		}
		fmt.Fprint(t.out, "\n\n")
	}
	t.view = []string{"Name", "destinationName", "destinationType", "EnqueueCount", "DequeueCount", "ConsumerCount", "DispatchCount"}
	t.wanted, t.asked = []string{beanOf("Queue", "*")}, t.view // there may be 100,000
	return queryBeans(ctx, t)
}

func statDestinations(ctx context.Context, t *beanTask) error {
	kinds := []string{"Queue", "Topic"}
	if len(t.args) > 0 {
		switch strings.ToLower(t.args[0]) {
		case "queues", "queue":
			kinds = kinds[:1]
		case "topics", "topic":
			kinds = kinds[1:]
		default:
			return usageError{fmt.Errorf("dstat %s: want queues, topics or nothing", t.args[0])}
		}
	}
	columns := []struct{ title, attribute string }{{"Queue Size", "QueueSize"}, {"Producer #", "ProducerCount"}, {"Consumer #", "ConsumerCount"}, {"Enqueue #", "EnqueueCount"},
		{"Dequeue #", "DequeueCount"}, {"Forward #", "ForwardCount"}, {"Memory %", "MemoryPercentUsage"}, {"Inflight #", "InFlightCount"}}
	if len(kinds) != 1 || kinds[0] != "Queue" {
		columns = columns[:len(columns)-1]
	}
	var all []bean
	attributes := []string{"Name"}
	fmt.Fprintf(t.out, "%-50s", "Name")
	for _, c := range columns {
		attributes = append(attributes, c.attribute)
		fmt.Fprintf(t.out, "  %10s", c.title)
	}
	fmt.Fprintln(t.out)
	for _, kind := range kinds {
		some, err := t.read(ctx, beanOf(kind, "*"), attributes...)
		if err != nil {
			return err
		}
		all = append(all, some...)
	}
	slices.SortFunc(all, func(a, b bean) int {
		return cmp.Compare(fmt.Sprint(a.attributes["Name"]), fmt.Sprint(b.attributes["Name"]))
	})
	for _, b := range all {
		fmt.Fprintf(t.out, "%-50s", printable(fmt.Sprint(b.attributes["Name"])))
		for _, c := range columns {
			fmt.Fprintf(t.out, "  %10s", javaText(b.attributes[c.attribute]))
		}
		fmt.Fprintln(t.out)
	}
	return nil
}

func queryBeans(ctx context.Context, t *beanTask) error {
	if len(t.wanted) == 0 {
		t.wanted = []string{"org.apache.activemq:*"}
	}
	out := map[string]bool{}
	for _, name := range t.unwanted {
		all, err := t.search(ctx, name)
		if err != nil {
			return err
		}
		for _, n := range all {
			out[n] = true
		}
	}
	for _, name := range t.wanted {
		all, err := t.read(ctx, name, t.asked...)
		if err != nil {
			return err
		}
		for _, b := range all {
			if out[b.name] {
				continue
			}
			out[b.name] = true
			if t.invoke == "" {
				t.show(&b)
			} else if err := t.call(ctx, b.name); err != nil {
				return err
			}
		}
	}
	return nil
}

// call has a bean do what --invoke says, an operation with commas before its arguments, and prints the result
// as ActiveMQ does.
func (t *beanTask) call(ctx context.Context, name string) error {
	words := strings.Split(t.invoke, ",")
	request := map[string]any{"type": "exec", "mbean": name, "operation": words[0], "arguments": words[1:]}
	var answer struct {
		Status int
		Error  string
		Value  any
	}
	if err := t.master(ctx, func(m *console.Client) error { return m.Ask(ctx, http.MethodPost, "/api/jolokia", request, &answer) }); err != nil {
		return err
	}
	if answer.Status != http.StatusOK {
		return fmt.Errorf("%s of %s: %s", words[0], name, answer.Error)
	}
	_, err := fmt.Fprintf(t.out, "[%s].%s = %s\n", printable(name), printable(t.invoke), printable(javaText(answer.Value)))
	return err
}

// show prints the attributes that are asked for, and the properties of the name.
func (t *beanTask) show(b *bean) {
	_, properties, _ := strings.Cut(b.name, ":")
	for p := range strings.SplitSeq(properties, ",") {
		if name, value, _ := strings.Cut(p, "="); len(t.view) == 0 || slices.Contains(t.view, name) {
			t.say(name, value)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(b.attributes)) {
		if len(t.view) == 0 || slices.Contains(t.view, name) {
			t.say(name, b.attributes[name])
		}
	}
	fmt.Fprintln(t.out)
}
