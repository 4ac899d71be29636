package migrate

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/openwire/wire"
)

// Each list creates a dead letter, as ActiveMQ does for an expired job.
func TestDeadRepliesAreNoProgress(t *testing.T) {
	const endless = 20
	for _, individual := range []bool{false, true} {
		from, _, o := startBrokers(t)
		lists := 0
		o.From = from.screenMessages(func(request *wire.Message) string {
			if hasAction(request, "BROWSE") && lists < endless {
				m := text(queue("DLQ"), "job", wire.Property{Name: propJob, Value: "1"})
				if m.JMSType, m.OriginalDestination = "Advisory", request.ReplyTo; individual {
					m.Destination = queue("DLQ." + request.ReplyTo.Name)
				}
				from.send(m)
				lists++
			}
			return ""
		})
		if left := move(t, o).Left; lists == endless || !slices.Contains(left, expiredJobs) {
			t.Errorf("individual queues %t: %d lists; left: %v", individual, lists, left)
		}
	}
}

func TestListOfALargeJobWarns(t *testing.T) {
	for size, want := range map[int]bool{1: false, largeReply: true} {
		from, _, o := startBrokers(t)
		from.send(text(queue("q"), strings.Repeat("x", size), wire.Property{Name: propDelay, Value: int64(hourMillis)}))
		warned := false
		o.From, o.Say = from.asActiveMQ("old"), func(line string) { warned = warned || line == largeReplyWarning }
		if _, err := Survey(testContext(t), o); err != nil || warned != want {
			t.Errorf("%d bytes: warned %t, error %v", size, warned, err)
		}
	}
}
