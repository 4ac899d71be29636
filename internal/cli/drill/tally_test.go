package drill

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/client"
)

// TestTally confirms the messages 1 to n, and then delivers them in various patterns.
func TestTally(t *testing.T) {
	type delivery struct {
		n                  int
		redelivered, acked bool
	}
	for name, c := range map[string]struct {
		confirmed int
		delivery  []delivery
		want      Score
		problem   string
	}{
		"no problem": {3, []delivery{{1, false, true}, {2, false, true}, {3, false, true}}, Score{}, ""},
		"lost":       {3, []delivery{{1, false, true}, {3, false, true}}, Score{Lost: 1}, "1 confirmed but not delivered"},
		"allowed redelivery": {3, []delivery{{1, false, true}, {2, false, false}, {3, false, false}, {2, true, true}, {3, true, true}},
			Score{Redelivered: 2}, ""},
		"duplicate without the flag": {1, []delivery{{1, false, false}, {1, false, true}}, Score{Doubled: 1}, "without the redelivered flag"},
		"duplicate after the ack":    {1, []delivery{{1, false, true}, {1, true, true}}, Score{DoubledAcked: 1}, "after a confirmed acknowledgement"},
		"out of order":               {3, []delivery{{1, false, true}, {3, false, true}, {2, false, true}}, Score{OutOfOrder: 1}, "1 out of order"},
		"never sent":                 {1, []delivery{{1, false, true}, {7, false, true}, {0, false, true}}, Score{NeverSent: 2}, "not sent by this drill"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newTally()
			for range c.confirmed {
				l.settled(l.next(), nil)
			}
			for _, m := range c.delivery {
				l.delivered(m.n, m.redelivered, time.Now())
				if m.acked {
					l.acked(m.n)
				}
			}
			got := Score{MaxGap: 1}
			l.score(&got, time.Now())
			got.Evaluate(nil)
			got.DeliveryGap = 0
			if got.Sent != c.confirmed || got.Confirmed != c.confirmed || got.Lost != c.want.Lost || got.Redelivered != c.want.Redelivered ||
				got.Doubled != c.want.Doubled || got.DoubledAcked != c.want.DoubledAcked || got.OutOfOrder != c.want.OutOfOrder || got.NeverSent != c.want.NeverSent {
				t.Errorf("got %+v", got)
			}
			if problems := strings.Join(got.Problems, "; "); got.OK != (c.problem == "") || !strings.Contains(problems, c.problem) {
				t.Errorf("ok %v: %s", got.OK, problems)
			}
		})
	}
}

func TestTallyOutcomes(t *testing.T) {
	l := newTally()
	l.settled(l.next(), &client.ServerError{Message: "Full."})
	l.settled(l.next(), client.ErrClosed)
	l.next()
	l.withdraw()
	s := Score{}
	l.score(&s, time.Now())
	if s.Evaluate(nil); s.Sent != 2 || s.Refused != 1 || s.Unknown != 1 || s.OK || !strings.Contains(s.Problems[0], "1 refused: Full.") {
		t.Errorf("got %+v", s)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := l.awaitDrained(ctx); err == nil {
		t.Error("awaitDrained succeeded although a message has no outcome")
	}
}

// TestGaps checks that the score has the longest delivery gap. An ongoing gap counts only while a
// confirmed message is undelivered.
func TestGaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTally()
		gap := func() time.Duration {
			s := Score{}
			l.score(&s, time.Now())
			return Seconds(s.DeliveryGap)
		}
		for _, pause := range []time.Duration{0, 100, 700, 100} {
			time.Sleep(pause * time.Millisecond)
			n := l.next()
			l.settled(n, nil)
			l.delivered(n, false, time.Now())
		}
		time.Sleep(2 * time.Second) // nothing is sent, so nothing is late
		if g := gap(); g != 700*time.Millisecond {
			t.Errorf("got %v", g)
		}
		l.settled(l.next(), nil)
		if g := gap(); g != 2*time.Second {
			t.Errorf("with an undelivered message: %v", g)
		}
		s := Score{ConfirmGap: 3, MaxGap: 2.5}
		if s.Evaluate(nil); s.OK || s.Problems[0] != "a gap of 3s exceeds the limit of 2.5s" {
			t.Errorf("got %+v", s.Problems)
		}
	})
}

func TestAwaitNewConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTally()
		old := l.next()
		done := make(chan error, 1)
		go func() { done <- l.awaitNewConfirmation(t.Context()) }()
		synctest.Wait()
		l.settled(old, nil) // sent before the fault was over
		synctest.Wait()
		if len(done) > 0 {
			t.Fatal("the confirmation of an old message ended the wait")
		}
		l.settled(l.next(), nil)
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
