package amqtask

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/console/api"
)

func TestParse(t *testing.T) {
	o, err := Parse([]string{"-QQueue=a*", "-xQTopic=b", "--view", "Name,QueueSize", "--jmxuser=admin", "--data", "d", "orders",
		"--jmxurl=service:jmx:rmi:///jndi/rmi://[::1]:1099/jmxrmi", "--amqurl=failover:(tcp://localhost)"})
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprint(o.include, o.exclude, o.view, o.DataDirs, o.args)
	want := "[" + anyBroker + ",destinationType=Queue,destinationName=a*] [" + anyBroker + ",destinationType=Topic,destinationName=b] [Name QueueSize] [d] [orders]"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	for arg, want := range map[string]error{"-?": ErrHelp, "--help": ErrHelp, "--version": ErrVersion} {
		if _, err := Parse([]string{arg}); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", arg, err, want)
		}
	}
	for _, arg := range []string{"--view", "--unknown", "--msgsel=", "--msgsel=\r", "--msgsel=,\t,", "--amqurl=tcp://other.example:61616", "--jmxurl=service:jmx:jmxmp://other.example:1"} {
		if _, err := Parse([]string{arg}); err == nil {
			t.Errorf("%s was accepted", arg)
		}
	}
}

func TestSelector(t *testing.T) {
	for option, want := range map[string]string{
		"JMSPriority>5":                     "JMSPriority>5",
		"JMSMessageID='ID:*',JMSPriority=4": "(JMSMessageID LIKE 'ID:%') AND (JMSPriority=4)",
		"name='a,b?'":                       "name LIKE 'a,b_'",
		"a='k=' AND n*2>3 AND b='c*'":       "a='k=' AND n*2>3 AND b LIKE 'c%'",
	} {
		r := &run{selectors: []string{option}}
		if got := r.selector(expandWildcards); got != want {
			t.Errorf("%s: got %s, want %s", option, got, want)
		}
	}
}

// ActiveMQ 5.15.3 and 5.18.6 use LIKE in the same places.
func TestPurgeExpandsOnlyTheWildcardsOfActiveMQ(t *testing.T) {
	for option, want := range map[string]string{
		"p='a*'":                       "p LIKE 'a%'",
		"p='a*' OR q='b?'":             "p LIKE 'a%' OR q='b_'",
		"p='a' AND q NOT LIKE 'keep*'": "p LIKE 'a' AND q NOT LIKE 'keep%'",
		"p='a*' ,a=1":                  "(p='a*') AND (a=1)",
		"p = '*'":                      "p = '*'",
		"a=1 AND p='?'":                "a=1 AND p='?'",
		"p='a*' AND a=1":               "p='a*' AND a=1",
	} {
		var got any
		env := Env{
			Out:          io.Discard,
			SplitName:    func(s string) (string, string) { return "", s },
			NameToChange: func(_ context.Context, _, s string) (string, error) { return s, nil },
			API:          func(_ context.Context, _ string, _ []string, _ url.Values, in, _ any) error { got = in; return nil },
		}
		err := purgeQueues(t.Context(), &run{Env: env, args: []string{"q"}, selectors: []string{option}})
		if selection, _ := got.(api.Selection); err != nil || selection.Selector != want {
			t.Errorf("%s: got %q, %v; want %q", option, selection.Selector, err, want)
		}
	}
}

func TestDryRunFailsIfItWouldSkipMessages(t *testing.T) {
	env := Env{
		Out:          io.Discard,
		Escape:       strings.Clone,
		SplitName:    func(s string) (string, string) { return "", s },
		NameToChange: func(_ context.Context, _, s string) (string, error) { return s, nil },
		API: func(_ context.Context, _ string, _ []string, _ url.Values, _, out any) error {
			if p, ok := out.(*api.Preview); ok {
				p.Expected = api.Change{Done: 1, Busy: 2}
			}
			return nil
		},
	}
	err := purgeQueues(t.Context(), &run{Env: env, args: []string{"q"}, selectors: []string{"a=1"}, dryRun: true})
	if err == nil || !strings.Contains(err.Error(), "2 messages would be skipped") {
		t.Errorf("got %v", err)
	}
}

// TestOutput runs tasks against a fake master that has one queue.
func TestOutput(t *testing.T) {
	var out strings.Builder
	env := Env{
		Out: &out,
		Jolokia: func(_ context.Context, _, response any) error {
			return json.Unmarshal([]byte(`{"status": 200, "value": {
				"org.apache.activemq:brokerName=b,destinationName=orders": {"Name": "orders", "QueueSize": 12000000}}}`), response)
		},
		API: func(_ context.Context, method string, path []string, _ url.Values, _, _ any) error {
			_, err := fmt.Fprintln(&out, method, strings.Join(path, "/"))
			return err
		},
		Escape:       func(s string) string { return s },
		SplitName:    func(s string) (string, string) { return "", s },
		NameToChange: func(_ context.Context, _, s string) (string, error) { return s, nil },
	}
	const failover = " --amqurl=failover:(tcp://localhost:1,tcp://other.example:1)"
	tasks := Tasks()
	runLine := func(line string) error {
		words := strings.Fields(line)
		opts, err := Parse(words[1:])
		if err != nil {
			t.Fatal(err)
		}
		out.Reset()
		return tasks[slices.IndexFunc(tasks, func(task Task) bool { return task.Name == words[0] })].Run(t.Context(), env, opts)
	}
	for line, want := range map[string]string{
		"list" + failover:                     "brokerName = b\n\n",
		"list --jmxuser --jmxpassword":        "brokerName = b\n\n",
		"purge ord* --password -a --user=--b": "INFO: Purging all messages in queue: orders\nPOST queues/orders/purge\n",
		"list":                                "brokerName = b\n\n",
		"query -QQueue=* --view QueueSize":    "QueueSize = 12000000\n\n",
		"purge --dry-run ord*":                "POST preview/queues/orders/purge\nINFO: Dry run for queue orders: 0 messages would be processed, and none destroyed\n",
		"purge ord*":                          "INFO: Purging all messages in queue: orders\nPOST queues/orders/purge\n",
	} {
		if err := runLine(line); err != nil || out.String() != want {
			t.Errorf("%s: got %q, %v; want %q", line, out.String(), err, want)
		}
	}
	for _, line := range []string{"purge", "dstat neither", "purge * -xQQueue=orders", "query --invoke purge --dry-run", "purge orders" + failover, "query --invoke purge" + failover,
		"query -QQueue=a --invoke purge --msgsel a=1", "bstat -QQueue=a --invoke purge", "purge ord* --invoke pause",
		"purge ord* --jmxurl other.example:1099", "purge ord* --amqurl=other.example:61616", "purge ord* --jmxurl=",
		"purge ord* --user --msgsel=a=1", "purge ord* --password --dry-run", "purge ord* --user -h", "query --jmxuser -QQueue=a --invoke purge"} {
		if err := runLine(line); !errors.As(err, new(UsageError)) {
			t.Errorf("%s: got %v, want a UsageError", line, err)
		}
	}
}

func TestOrderOfKeysIsIrrelevant(t *testing.T) {
	for option, want := range map[string]int{"--xobjname": 0, "--objname": 1} {
		var out strings.Builder
		env := Env{Out: &out, Escape: strings.Clone, Jolokia: func(_ context.Context, request, response any) error {
			value := "{}"
			if request.(map[string]any)["type"] == "search" {
				value = `["d:a=1,b=2"]`
			}
			return json.Unmarshal([]byte(`{"status": 200, "value": `+value+`}`), response)
		}}
		opts, err := Parse([]string{"--objname", "d:b=2,a=1", option, "d:a=1,b=2", "--invoke", "purge"})
		if err == nil {
			err = queryBeans(t.Context(), &run{Env: env, Options: *opts})
		}
		if err != nil || strings.Count(out.String(), "purge") != want {
			t.Errorf("%s: got %q, %v; want %d operations", option, out.String(), err, want)
		}
	}
}

func TestResetFindsAQueueWithAnEncodedName(t *testing.T) {
	var reset []any
	env := Env{Out: io.Discard, Escape: func(s string) string { return s }, Jolokia: func(_ context.Context, request, response any) error {
		answer := `{"status": 200, "value": {}}`
		if r := request.(map[string]any); r["type"] == "exec" {
			reset = append(reset, r["mbean"])
		} else if r["mbean"] == objectName("Queue", "x*") {
			answer = `{"status": 200, "value": {"q:destinationName=x&amp;y": {"Name": "x=y"}, "q:destinationName=xz": {"Name": "xz"}}}`
		}
		return json.Unmarshal([]byte(answer), response)
	}}
	if err := (&run{Env: env, reset: true}).resetStatistics(t.Context(), "x=y"); err != nil || !slices.Equal(reset, []any{"q:destinationName=x&amp;y"}) {
		t.Errorf("reset %v: %v", reset, err)
	}
}
