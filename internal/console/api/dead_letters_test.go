package api_test

import (
	"fmt"
	"net/http/httptest"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/testkit/stuck"
)

const dlq = "/queues/ActiveMQ.DLQ"

func (u *user) deadLetter(queue string, causes ...string) {
	u.t.Helper()
	(&stuck.Queue{TB: u.t, Station: u.Station, Name: queue}).DeadLetter(causes...)
}

// groups adds up all sections of the dead letter queue. It also returns the number of messages.
func (u *user) groups(query string) (all api.DeadLetterGroups, sections int) {
	u.t.Helper()
	index := map[string]int{}
	for {
		var part api.DeadLetterGroups
		if code := u.call("GET", dlq+"/dead-letters?after="+all.Next+"&upTo="+all.UpTo+"&"+query, "", &part); code != 200 {
			u.t.Fatalf("status %d", code)
		}
		for _, g := range part.Items {
			if i, seen := index[g.ID]; seen {
				all.Items[i].Messages += g.Messages
			} else {
				index[g.ID], all.Items = len(all.Items), append(all.Items, g)
			}
		}
		all.Scanned, all.Next, all.UpTo = all.Scanned+part.Scanned, part.Next, part.UpTo
		if sections++; all.Next == "" {
			slices.SortStableFunc(all.Items, func(a, b api.DeadLetterGroup) int { return b.Messages - a.Messages })
			return all, sections
		}
	}
}

func (u *user) wantGroups(query string, want ...string) api.DeadLetterGroups {
	u.t.Helper()
	all, _ := u.groups(query)
	var got []string
	for _, g := range all.Items {
		got = append(got, fmt.Sprintf("%d %s %s", g.Messages, g.Original, g.Cause))
	}
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		u.t.Fatalf("the groups are %q, want %q", got, want)
	}
	return all
}

func (u *user) applyToGroup(operation, id, upTo string) api.Change {
	u.t.Helper()
	var c api.Change
	if code := u.call("POST", dlq+"/"+operation, fmt.Sprintf(`{"deadLetterGroup":%q,"upTo":%q}`, id, upTo), &c); code != 200 {
		u.t.Fatalf("%s: status %d", operation, code)
	}
	return c
}

func TestDeadLetterGroups(t *testing.T) {
	u := newUser(t)
	u.deadLetter("orders", "HTTP 503", "no stock", "HTTP 404", "HTTP 503", "no stock", "HTTP 503")
	u.deadLetter("bills", "HTTP 503")
	u.Send(t, "ActiveMQ.DLQ", "sent directly")
	u.wantGroups("by=destination", "6 queue://orders ", "1 queue://bills ", "1  ")
	u.wantGroups("", "3 queue://orders HTTP 503", "2 queue://orders no stock", "1 queue://orders HTTP 404", "1 queue://bills HTTP 503", "1  ")
	exact := u.wantGroups("by=exact", "3 queue://orders HTTP 503", "2 queue://orders no stock", "1 queue://orders HTTP 404", "1 queue://bills HTTP 503", "1  ")
	unavailable, noStock := exact.Items[0], exact.Items[1]
	if !unavailable.Retryable || unavailable.Oldest.IsZero() || unavailable.Newest.Before(unavailable.Oldest) {
		t.Errorf("got %+v", unavailable)
	}
	u.want(200, "GET", dlq+"/messages/"+noStock.First, "")

	t.Log("a retry takes only the counted messages of the group")
	u.deadLetter("orders", "HTTP 503")
	var counted api.DeadLetterGroups
	if u.call("GET", dlq+"/dead-letters?group="+noStock.ID+"&upTo="+exact.UpTo, "", &counted); counted.Next == "" && (counted.Scanned != 8 || len(counted.Items) != 1) {
		t.Errorf("counted %+v", counted)
	}
	if c := u.applyToGroup("retry", unavailable.ID, exact.UpTo); c.Done != 3 {
		t.Errorf("retried %+v", c)
	}
	changes := u.Changes()
	if last := changes[len(changes)-1]; last.Do != "retry" || !strings.HasSuffix(last.On, unavailable.ID+" from queue://orders: HTTP 503") {
		t.Errorf("the audit log has %+v", last)
	}

	t.Log("an id stays valid after a failover, and removed messages go to the bin")
	u.Failover()
	if c := u.applyToGroup("remove", noStock.ID, ""); c.Done != 2 {
		t.Errorf("removed %+v", c)
	}
	u.wantGroups("by=exact", "1 queue://orders HTTP 503", "1 queue://orders HTTP 404", "1 queue://bills HTTP 503", "1  ")
	var orders, dead api.Destination
	u.call("GET", "/queues/orders", "", &orders)
	if u.call("GET", dlq, "", &dead); orders.Messages != 3 || dead.Balance.Exits["removed"] != 2 {
		t.Errorf("orders has %d messages, and the balance of the dead letter queue is %+v", orders.Messages, dead.Balance)
	}

	for _, bad := range []string{`{"deadLetterGroup":""}`, `{"deadLetterGroup":"exact-12"}`, `{"deadLetterGroup":"` + noStock.ID + `","all":true}`} {
		u.want(400, "POST", dlq+"/remove", bad)
	}
	u.want(400, "GET", dlq+"/dead-letters?by=colour", "")
	u.want(400, "GET", dlq+"/dead-letters?upTo=x", "")
	u.want(404, "GET", "/queues/nothing/dead-letters", "")
	r, w := httptest.NewRequest("POST", "/api/v1"+dlq+"/remove", strings.NewReader(`{"deadLetterGroup":"`+unavailable.ID+`"}`)), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/json")
	if u.As(model.User{Name: "bob", Role: model.Monitor}, api.Handler()).ServeHTTP(w, r); w.Code != 403 {
		t.Errorf("a monitor gets status %d", w.Code)
	}
}

// letters writes a number in letters, so that each number is a cause of its own.
func letters(n int) string {
	return strings.Map(func(digit rune) rune { return digit - '0' + 'a' }, strconv.Itoa(n))
}

// TestDeadLettersWithUniqueCauses hides one large group behind many groups of one message.
// QUORATE_DEAD_LETTERS sets the number of messages.
func TestDeadLettersWithUniqueCauses(t *testing.T) {
	n := 5500 // the small groups exceed the 4,096 groups of a section
	if text := os.Getenv("QUORATE_DEAD_LETTERS"); text != "" {
		var err error
		if n, err = strconv.Atoi(text); err != nil {
			t.Fatal(err)
		}
	}
	u := newUser(t)
	fill := func(count int, cause func(int) string) {
		const senders = 200
		var wg sync.WaitGroup
		for first := range senders {
			wg.Go(func() {
				for i := first; i < count; i += senders {
					if _, err := u.Broker.Post(t.Context(), &message.Message{
						Destination: message.Destination{Kind: message.Queue, Name: "ActiveMQ.DLQ"}, Original: message.Destination{Kind: message.Queue, Name: "orders"},
						Persistent: true, Timestamp: 1 << 62, Properties: []message.Property{{Name: "dlqDeliveryFailureCause", Value: cause(i)}},
					}); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		wg.Wait()
	}
	large := n / 10
	fill(n-large, func(i int) string { return "unknown customer " + letters(i) })
	fill(large, func(i int) string { return fmt.Sprintf("order %d timed out", i) })

	began := time.Now()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	all, sections := u.groups("limit=10")
	runtime.ReadMemStats(&after)
	t.Logf("%d messages in %d sections took %v and allocated %d KiB per section", n, sections, time.Since(began), (after.TotalAlloc-before.TotalAlloc)>>10/uint64(sections))
	top := all.Items[0]
	if all.Scanned != n || sections < 2 || len(all.Items) > 10*sections || top.Cause != "order # timed out" {
		t.Fatalf("%d messages, %d sections, %d groups; the largest is %+v", all.Scanned, sections, len(all.Items), top)
	}
	u.wantGroups("group="+top.ID, fmt.Sprintf("%d queue://orders order # timed out", large))
	began = time.Now()
	if c := u.applyToGroup("retry", top.ID, all.UpTo); c.Done != large {
		t.Errorf("retried %+v", c)
	}
	t.Logf("the retry of %d messages took %v", large, time.Since(began))
	u.wantGroups("by=destination", fmt.Sprintf("%d queue://orders ", n-large))
}

func TestDiagnosisOfADeadLetterQueue(t *testing.T) {
	u := newUser(t)
	u.deadLetter("orders", "invalid order")
	var got []model.Reason
	u.call("GET", dlq+"/why", "", &got)
	if len(got) != 1 || got[0].Code != "noConsumer" || !strings.Contains(got[0].Remedy, "retry them") {
		t.Errorf("got %+v, want the advice to retry the messages", got)
	}
}
