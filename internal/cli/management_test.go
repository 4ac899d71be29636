package cli

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/messagejson"
	"github.com/quorate/quorate/internal/console/web"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/station"
)

// startMaster starts a master with a management socket. run runs a command against it.
func startMaster(t *testing.T) (st *station.Station, run func(args ...string) string) {
	t.Helper()
	st = station.New(t, master.Config{Bin: master.Bin{Keep: time.Hour}})
	srv := console.New(st, slog.New(slog.DiscardHandler))
	srv.Mount("/api/", web.Local(st.Model))
	dir := listen(t, srv)
	t.Setenv("QUORATE_DATA", dir)
	return st, func(args ...string) string {
		t.Helper()
		return must(t, append(args, "--data", dir)...)
	}
}

func TestListOfDeadLettersShowsOriginAndCause(t *testing.T) {
	var out strings.Builder
	cause := messagejson.Values{{Name: "dlqDeliveryFailureCause", Value: "java.lang.Throwable: " + strings.Repeat("é", 61)}}
	err := messageTable.print(&out, []api.Message{
		{ID: "1", Original: "queue://moved", Body: messagejson.Body{Kind: "map"}},
		{ID: "2", Original: "queue://orders", Properties: cause, Body: messagejson.Body{Text: "text"}},
	})
	want := `MESSAGE SENT SIZE FAILED DELIVERIES CONSUMER BODY ORIGIN CAUSE 1 - 0 b 0 map 2 - 0 b 0 text queue://orders ` + strings.Repeat("é", 60) + "…"
	if got := strings.Join(strings.Fields(out.String()), " "); err != nil || got != want {
		t.Errorf("got %q, %v\nwant %q", got, err, want)
	}
}

// TestQueueCommands checks the output and the effects of the queue commands.
func TestQueueCommands(t *testing.T) {
	st, run := startMaster(t)
	for _, text := range []string{"one", "two", "three"} {
		st.Send(t, "orders.eu", text)
	}
	st.Send(t, "orders.us", "four")
	if _, errs, code := quorate(t, "queue", "retry", "orders.us"); code != 1 || !strings.Contains(errs, "1 skipped because they are not dead letters") {
		t.Errorf("a retry of a message that has not failed: exit status %d: %s", code, errs)
	}
	for _, c := range []struct{ args, want string }{
		{"queue pause queue://orders.us", "paused orders.us, which has 1 pending message\n"},
		{"queue list orders.*", `DESTINATION        PENDING  SIZE   CONSUMERS  ENQUEUED  DEQUEUED  EXPIRED  DEAD-LETTERED  
queue://orders.eu  3        SIZE1  0          3         0         0        0              
queue://orders.us  1        SIZE2  0          1         0         0        0              paused
`},
		{"queue list orders.*.x", "DESTINATION  PENDING  SIZE  CONSUMERS  ENQUEUED  DEQUEUED  EXPIRED  DEAD-LETTERED  \n"},
		{"queue resume orders.us", "resumed orders.us, which has 1 pending message\n"},
		{"queue groups orders.us", "GROUP  CONSUMER  IN FLIGHT  WAITING\n"},
		{"queue drop-group orders.us g", "released 0 groups of orders.us from their consumers\n"},
		{"queue selectors orders.us", "SELECTOR\n"},
		{"queue drop-selector orders.us", "deleted 0 cached selectors of orders.us\n"},
		{"queue purge orders.eu", "purged orders.eu: 3 messages\n"},
		{"queue retry orders.eu", "moved 0 messages from orders.eu back to their original destinations\n"},
		{"queue delete orders.us", "deleted queue://orders.us with 1 message\n"},
		{"message list orders.eu", "MESSAGE  SENT  SIZE  FAILED DELIVERIES  CONSUMER  BODY\n"},
		{"transaction list", "TRANSACTION  AGE  SENDS  REMOVES  STATE\n"},
	} {
		out := withoutUndo(run(strings.Fields(c.args)...))
		for i, name := range []string{"orders.eu", "orders.us"} { // the sizes include the headers
			d, _ := st.Broker.Destination(message.Destination{Kind: message.Queue, Name: name})
			old := "SIZE" + string(rune('1'+i))
			c.want = strings.Replace(c.want, old, size(int64(d.Bytes))+strings.Repeat(" ", max(0, len(old)-len(size(int64(d.Bytes))))), 1)
		}
		if out != c.want {
			t.Errorf("%s:\n%s\nwant\n%s", c.args, out, c.want)
		}
	}
	var all []api.Discard
	if err := json.Unmarshal([]byte(run("bin", "list", "--json")), &all); err != nil || len(all) != 2 {
		t.Fatalf("in the bin: %+v, %v", all, err)
	}
	for _, d := range all {
		if out, want := withoutUndo(run("bin", "restore", d.ID)), fmt.Sprintf("restored %s to %s\n", map[string]string{"deleted": "1 message", "purged": "3 messages"}[d.How], d.Destination); out != want {
			t.Errorf("%+v: %q, want %q", d, out, want)
		}
	}
}

// TestEmptyArguments checks that an empty argument, as from an unset shell variable, never selects
// a whole queue. It also checks that a name never selects another queue with a similar name.
func TestEmptyArguments(t *testing.T) {
	st, run := startMaster(t)
	for _, queue := range []string{"orders", "a:b"} {
		st.Send(t, queue, "hello")
	}
	for _, args := range [][]string{{"queue", "drop-group", "orders", ""}, {"queue", "drop-selector", "orders", ""}, {"queue", "drop-selector", "orders", "a = 1"}, {"purge", "--msgsel", "", "orders"}, {"message", "remove", "orders", "--selector", " "}, {"queue", "purge", "orders "}, {"purge", "a_b"}, {"bstat", "other"}} {
		if out, _, code := quorate(t, append(args, "--data", os.Getenv("QUORATE_DATA"))...); code == 0 {
			t.Errorf("%q: %s", args, out)
		}
	}
	if out := run("query", "-QBroker=*", "-xQBroker=*"); out != "" {
		t.Errorf("the excluded MBeans were printed: %s", out)
	}
	for _, queue := range []string{"orders", "a:b"} {
		if d, _ := st.Broker.Destination(message.Destination{Kind: message.Queue, Name: queue}); d.Pending != 1 {
			t.Errorf("%d messages are left in %s", d.Pending, queue)
		}
	}
	if out := run("purge", "a:b"); out != "INFO: Purging all messages in queue: a:b\n" {
		t.Error(out)
	}
}

// TestDotNames checks that "." and ".." are treated as queue names, not as path elements.
func TestDotNames(t *testing.T) {
	st, run := startMaster(t)
	for _, queue := range []string{".", ".."} {
		st.Send(t, queue, "hello")
		if out := run("queue", "purge", queue); withoutUndo(out) != "purged "+queue+": 1 message\n" {
			t.Error(out)
		}
		if d, _ := st.Broker.Destination(message.Destination{Kind: message.Queue, Name: queue}); d.Pending != 0 {
			t.Errorf("%d messages are left in %q", d.Pending, queue)
		}
	}
}

// TestCompletion checks that shell completion returns the names with the typed prefix.
func TestCompletion(t *testing.T) {
	st, _ := startMaster(t)
	st.Send(t, "orders.eu", "1")
	st.Send(t, "bills", "1")
	for args, want := range map[string]string{"queue purge or": "orders.eu\n", "message list bi": "bills\n"} {
		out := must(t, append([]string{"__complete"}, strings.Fields(args)...)...)
		if !strings.HasPrefix(out, want) {
			t.Errorf("%s: %q", args, out)
		}
	}
}

// TestLongNumbers checks that a 19-digit property is printed exactly. Such identifiers are common.
func TestLongNumbers(t *testing.T) {
	st, run := startMaster(t)
	const order = 1234567890123456789
	m := &message.Message{Destination: message.Destination{Kind: message.Queue, Name: "q"}, Persistent: true, Properties: []message.Property{{Name: "order", Value: int64(order)}}}
	if _, err := st.Broker.Post(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	for _, args := range []string{"message list q --json", "browse q"} {
		if out := run(strings.Fields(args)...); !strings.Contains(out, strconv.Itoa(order)) {
			t.Errorf("%s: %s", args, out)
		}
	}
}

// TestJobCommands moves and removes a scheduled message.
func TestJobCommands(t *testing.T) {
	st, run := startMaster(t)
	later := &message.Message{Destination: message.Destination{Kind: message.Queue, Name: "q"}, Persistent: true, Properties: []message.Property{{Name: "AMQ_SCHEDULED_DELAY", Value: int64(3600000)}}}
	if _, err := st.Broker.Post(t.Context(), later); err != nil {
		t.Fatal(err)
	}
	var jobs []console.Job
	if err := json.Unmarshal([]byte(run("job", "list", "--json")), &jobs); err != nil || len(jobs) != 1 {
		t.Fatalf("%+v, %v", jobs, err)
	}
	id, number := jobs[0].Name, strconv.FormatUint(jobs[0].ID, 10)
	for _, args := range [][]string{{"job", "remove", number}, {"job", "move", number, "90m"}} {
		if _, errs, code := quorate(t, args...); code != 1 || !strings.Contains(errs, `use the field "name"`) {
			t.Errorf("%v: exit status %d: %s", args, code, errs)
		}
	}
	if out, want := withoutUndo(run("job", "move", id, "2096-12-24T18:00:00Z")), "moved "+id+" to 2096-12-24T18:00:00Z\n"; out != want {
		t.Errorf("%q, want %q", out, want)
	}
	if out := run("job", "list", "--count", "1"); !strings.Contains(out, "2096-12-2") || !strings.Contains(out, "queue://q") {
		t.Error(out)
	}
	if out := run("job", "remove", id); withoutUndo(out) != "removed "+id+"\n" {
		t.Error(out)
	}
	if out := run("job", "list"); strings.Count(out, "\n") != 1 {
		t.Error(out)
	}
}

// TestTransactionCommands commits and rolls back prepared transactions.
func TestTransactionCommands(t *testing.T) {
	st, run := startMaster(t)
	st.Send(t, "q", "one")
	for _, name := range []string{"a", "b"} {
		var b store.Batch
		if name == "a" {
			b.Level(store.FormatLevel)
			propose(t, st, &b)
			b = store.Batch{}
		}
		b.Prepare(store.Xid{Format: 1, Global: name, Branch: "x"}, time.Now().Add(-2*time.Hour).UnixMilli())
		propose(t, st, &b)
	}
	if out := run("transaction", "commit", "1:61:78"); out != "committed 1:61:78, which had sent 0 messages and consumed 0\nthis cannot be undone\n" {
		t.Error(out)
	}
	if out := run("transaction", "rollback", "1:62:78"); !strings.HasPrefix(out, "rolled back 1:62:78, ") {
		t.Error(out)
	}
	if out := run("transaction", "list"); !strings.Contains(out, "committed by an operator") || !strings.Contains(out, "rolled back by an operator") {
		t.Error(out)
	}
}

func propose(t *testing.T, st *station.Station, b *store.Batch) {
	t.Helper()
	done := make(chan error, 1)
	st.Store.Propose(b, func(_ store.Result, err error) { done <- err })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// A command must not fall back to another queue, another node or a wider selection than the operator has named.
func TestNoOtherTarget(t *testing.T) {
	st, run := startMaster(t)
	for _, queue := range []string{"queue/orders", "/queue/orders", "'orders'"} {
		st.Send(t, queue, "hello")
	}
	for _, line := range []string{
		"queue purge queue/orders", "queue delete /queue/orders", "message remove 'orders' --all", "purge queue/orders", "purge queue/o*",
		"queue purge orders --config=", "purge orders --config=", "message remove orders --id= --selector JMSPriority>=0",
		"purge orders --pid 99999999", "purge orders --pid=", "message send queue/orders x", "message copy queue:///queue/orders queue/orders --all",
		"message remove orders --selector= --count 1",
		"query -QQueue=* -xQQeue=orders --invoke purge", "query -QQueue=* -xQQueue= --invoke purge", "query -QQueue=* other --invoke purge",
		"query -QQueue=* --xobjname destinationName=orders --invoke purge", "query -QQueue=* -xQQueue='orders' --invoke purge",
	} {
		st.Send(t, "orders", "hello")
		out, errs, code := quorate(t, strings.Fields(line)...)
		if d, _ := st.Broker.Destination(message.Destination{Kind: message.Queue, Name: "orders"}); code != 2 || d.Pending == 0 {
			t.Errorf("%s: exit code %d, %d messages left: %s%s", line, code, d.Pending, out, errs)
		}
	}
	run("query", "-QQueue=*", "-xQQueue=absent", "-xQdestinationName=orders", "--invoke", "resume")
	run("message", "list", "orders", "--selector=", "--data=")
	if out := run("purge", "queue:ord*"); out != "INFO: Purging all messages in queue: orders\n" {
		t.Errorf("a pattern with a prefix that no queue has: %s", out)
	}
	for arg, name := range map[string]string{"queue:///queue/orders": "/queue/orders", "queue:orders": "orders"} {
		if out := run("queue", "purge", arg); !strings.HasPrefix(out, "purged "+name+": ") {
			t.Errorf("%s: %s", arg, out)
		}
	}
}

func TestMessageListHasWholeBodies(t *testing.T) {
	_, run := startMaster(t)
	body := strings.Repeat("x", 60_000)
	run("subscription", "create", "c", "s", "news")
	run("message", "send", "orders", body)
	run("message", "send", "topic://news", body)
	for _, line := range []string{"message list orders", "message list >", "subscription messages c s"} {
		if out := run(strings.Fields(line + " --json")...); !strings.Contains(out, body) || strings.Contains(out, `"cut"`) {
			t.Errorf("%s: %d bytes", line, len(out))
		}
	}
}

func TestMigrateExcludes(t *testing.T) {
	m := &migration{exclude: []string{"a,b", "queue/orders"}}
	for name, want := range map[string]bool{"a": false, "b": false, "queue/orders": false, "c": true} {
		if m.matches("queue://"+name) != want {
			t.Errorf("%s: want moved=%v", name, want)
		}
	}
}

func TestFailedLookupChangesNothing(t *testing.T) {
	st := station.New(t, master.Config{Bin: master.Bin{Keep: time.Hour}})
	st.Send(t, "orders", "hello")
	st.Send(t, "queue/orders", "hello")
	srv, local := console.New(st, slog.New(slog.DiscardHandler)), web.Local(st.Model)
	srv.Mount("/api/", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && r.URL.Path != "/api/v1/cluster" {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		local.ServeHTTP(w, r)
	}))
	if out, code := runHere(t, "queue", "purge", "queue/orders", "--data", listen(t, srv)); code != 1 {
		t.Errorf("exit status %d: %s", code, out)
	}
}

func TestSlaveAsksWhoIsCatchingUp(t *testing.T) {
	view := func(node string, role console.Role) console.Status {
		return console.Status{Node: node, Role: role, Master: "a", Ready: true, Replicas: 3, Quorum: 2, Members: []console.Member{
			{MemberName: "a", Up: true}, {MemberName: "b", Up: true, Version: Version}, {MemberName: "c", Up: true, Learning: role == console.Master}}}
	}
	srv := console.New(&fakeNode{status: view("b", console.Slave)}, slog.New(slog.DiscardHandler))
	srv.Mount("/api/", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		st := view("b", console.Slave)
		if r.URL.Query().Has("on") {
			st = view("a", console.Master)
		}
		_ = json.NewEncoder(w).Encode(st)
	}))
	data := listen(t, srv)
	for _, args := range [][]string{{"cluster", "status", "--complete"}, {"drill"}} {
		if out, code := runHere(t, append(args, "--data", data)...); code != 1 || !strings.Contains(out, "c is catching up") {
			t.Errorf("%s: exit status %d: %s", args[0], code, out)
		}
	}
}
