package migrate

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/openwire/wire"
)

func TestPriorityOrderStaysAtAPossibleLevelDB(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, heldBytes / 4} { // the check sees only urgent ones among the large messages
		for name, stays := range map[string]int{"t.a": 10, "t.b": 0} {
			from, to, _ := startWithPriorities(t)
			from.pending("c", "s", name)
			var all []*wire.Message
			for range 5 {
				all = append(all, text(topic(name), "low"), urgent(topic(name), strings.Repeat("x", size)))
			}
			from.send(all...)
			said := ""
			o := Options{To: to.Broker, Say: func(text string) { said += text }, From: from.editReplies(func(d wire.Data) []wire.Data {
				if m, ok := d.(*wire.MessageDispatch); ok && m.Message != nil && m.Message.Destination.Name == "t.a" {
					m.Message.MessageID.BrokerSequenceID = m.Message.MessageID.ProducerSequenceID
				}
				return []wire.Data{d}
			})}
			if _, err := Survey(testContext(t), o); err != nil || !strings.Contains(said, levelDBAdvice) {
				t.Errorf("the survey has printed %q: %v", said, err)
			}
			if left, n := move(t, o).Left, len(from.pending("c", "s", name)); n != stays || len(left) != min(stays, 1) {
				t.Errorf("%s, size %d: %d messages stay, want %d; left: %v", name, size, n, stays, left)
			}
		}
	}
}
