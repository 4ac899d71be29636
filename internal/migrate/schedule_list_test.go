package migrate

import (
	"errors"
	"slices"
	"testing"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// Each list creates a dead letter, as ActiveMQ does for an expired job.
func TestDeadRepliesAreNoProgress(t *testing.T) {
	const endless = 20
	for _, kind := range []string{"shared", "individual", "topic"} {
		from, _, o := startBrokers(t)
		from.pending("c", "s", "DLQ")
		lists, names := 0, map[string]bool{}
		o.From = from.screenMessages(func(request *wire.Message) string {
			if hasAction(request, "BROWSE") && lists < endless {
				m := text(queue("DLQ"), "job", wire.Property{Name: propJob, Value: "1"})
				if m.JMSType, m.OriginalDestination = "Advisory", request.ReplyTo; kind == "individual" {
					m.Destination = queue("DLQ." + request.ReplyTo.Name)
				} else if kind == "topic" {
					m.Destination = topic("DLQ")
				}
				names[request.ReplyTo.Name] = true
				from.send(m)
				lists++
			}
			return ""
		})
		if left := move(t, o).Left; lists == endless || len(names) != 1 || !slices.Contains(left, expiredJobs) {
			t.Errorf("%s: %d lists to %d destinations; left: %v", kind, lists, len(names), left)
		}
	}
}

func TestBlockedListEnds(t *testing.T) {
	from, _, _ := startBrokers(t)
	ctx := testContext(t)
	from.Broker = from.screenMessages(func(*wire.Message) string {
		<-ctx.Done()
		return ""
	})
	conn := from.client("")
	conn.patience = time.Millisecond
	r := &consumer{conn: conn, info: &wire.ConsumerInfo{}}
	if err := r.streamJobs(ctx, conn.assignID(text(schedulerTopic, "")), nil); !errors.Is(err, errListBlocked) {
		t.Errorf("got %v, want errListBlocked", err)
	}
}

func TestSurveyWarnsOfDueJobs(t *testing.T) {
	for jobs, want := range map[int]bool{0: false, 1: true} {
		from, _, o := startBrokers(t)
		from.sendScheduled(jobs)
		warned := false
		o.From, o.Say = from.asActiveMQ("old"), func(line string) { warned = warned || line == dueJobsWarning }
		if _, err := Survey(testContext(t), o); err != nil || warned != want {
			t.Errorf("%d jobs: warned %t, error %v", jobs, warned, err)
		}
	}
}
