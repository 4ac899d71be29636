package cli

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/console"
)

// TestTally has messages 1 to n confirmed, and then come in some way.
func TestTally(t *testing.T) {
	type came struct {
		n             int
		marked, acked bool
	}
	for name, c := range map[string]struct {
		confirmed int
		came      []came
		want      score
		problem   string
	}{
		"as it should be": {3, []came{{1, false, true}, {2, false, true}, {3, false, true}}, score{}, ""},
		"lost":            {3, []came{{1, false, true}, {3, false, true}}, score{Lost: 1}, "1 confirmed and not delivered"},
		"again, as it may": {3, []came{{1, false, true}, {2, false, false}, {3, false, false}, {2, true, true}, {3, true, true}},
			score{Redelivered: 2}, ""},
		"again without a mark":  {1, []came{{1, false, false}, {1, false, true}}, score{Doubled: 1}, "without the redelivered mark"},
		"again after its ack":   {1, []came{{1, false, true}, {1, true, true}}, score{DoubledAcked: 1}, "after a confirmed acknowledgement"},
		"one overtakes another": {3, []came{{1, false, true}, {3, false, true}, {2, false, true}}, score{OutOfOrder: 1}, "1 out of order"},
		"from nowhere":          {1, []came{{1, false, true}, {7, false, true}, {0, false, true}}, score{NeverSent: 2}, "nobody of this drill sent"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newTally()
			for range c.confirmed {
				l.settled(l.next(), nil)
			}
			for _, m := range c.came {
				l.delivered(m.n, m.marked, time.Now())
				if m.acked {
					l.acked(m.n)
				}
			}
			got := score{MaxGap: 1}
			l.score(&got, time.Now())
			got.judge(nil)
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
	s := score{}
	l.score(&s, time.Now())
	if s.judge(nil); s.Sent != 2 || s.Refused != 1 || s.Unknown != 1 || s.OK || !strings.Contains(s.Problems[0], "1 refused: Full.") {
		t.Errorf("got %+v", s)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := l.drained(ctx); err == nil {
		t.Error("one has no outcome, and it is drained")
	}
}

// TestGaps: the longest silence counts, and one that still lasts while something
// is missing.
func TestGaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTally()
		gap := func() time.Duration {
			s := score{}
			l.score(&s, time.Now())
			return seconds(s.DeliveryGap)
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
			t.Errorf("with one missing: %v", g)
		}
		s := score{ConfirmGap: 3, MaxGap: 2.5}
		if s.judge(nil); s.OK || s.Problems[0] != "a gap of 3s, more than 2.5s" {
			t.Errorf("got %+v", s.Problems)
		}
	})
}

func TestServedIsOfNewMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTally()
		old := l.next()
		done := make(chan error, 1)
		go func() { done <- l.served(t.Context()) }()
		synctest.Wait()
		l.settled(old, nil) // sent before the fault was over
		synctest.Wait()
		if len(done) > 0 {
			t.Fatal("an old message is taken for a new one")
		}
		l.settled(l.next(), nil)
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func TestDrillHistory(t *testing.T) {
	file := filepath.Join(t.TempDir(), "drills")
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.Local)
	for i, s := range []score{
		{Fault: "transfer", ConfirmGap: 0.04, DeliveryGap: 0.06, MaxGap: 3, Sent: 400, Confirmed: 400},
		{Fault: "kill", ConfirmGap: 0.5, DeliveryGap: 0.5, MaxGap: 3, Sent: 400, Confirmed: 400},
		{Fault: "transfer", ConfirmGap: 0.08, DeliveryGap: 0.09, MaxGap: 3, Sent: 400, Confirmed: 400, Lost: 1},
	} {
		s.Time, s.MasterBefore, s.MasterAfter = at.AddDate(0, 0, 7*i), "h1:61619", "h2:61619"
		s.judge(nil)
		if err := appendScore(file, &s); err != nil {
			t.Fatal(err)
		}
	}
	stdout, stderr, code := quorate(t, "drill", "history", "--history", file)
	if code != 0 || stderr != "" {
		t.Errorf("exit code %d: %s", code, stderr)
	}
	golden(t, "testdata/drill-history.golden", stdout)
	if stdout, _, _ := quorate(t, "drill", "history", "--history", file, "--count", "1"); strings.Contains(stdout, "kill") || !strings.Contains(stdout, "2.0x") {
		t.Errorf("the last one:\n%s", stdout)
	}
	// A full disk has cut off the last line. The scores around it are kept.
	whole, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, whole[:len(whole)-9], 0o644); err != nil {
		t.Fatal(err)
	}
	if err := appendScore(file, &score{Fault: "later"}); err != nil {
		t.Fatal(err)
	}
	if got, err := readScores(file); err != nil || len(got) != 3 || got[1].Fault != "kill" || got[2].Fault != "later" {
		t.Errorf("after a line that was cut off: %+v, %v", got, err)
	}
	if _, stderr, code := quorate(t, "drill", "history", "--data", t.TempDir()); code != 1 || !strings.Contains(stderr, "there was no drill yet") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}

// TestDrillRefuses: what would be an outage is not done, and what cannot be done
// says why.
func TestDrillRefuses(t *testing.T) {
	up := func(seats ...string) (ms []console.Member) {
		for _, s := range seats {
			ms = append(ms, console.Member{Seat: s, Up: true})
		}
		return ms
	}
	node := console.Status{Node: "h1:61619", Role: console.Master, Master: "h1:61619", Replicas: 3, Quorum: 2, Members: up("h1:61619", "h2:61619", "h3:61619"),
		Connectors: []console.Connector{{Address: "[::]:61613"}}}
	with := func(change func(*console.Status)) console.Status {
		st := node
		change(&st)
		return st
	}
	missing := with(func(s *console.Status) {
		s.Members = append(up("h1:61619", "h2:61619"), console.Member{Seat: "h3:61619"})
	})
	single := with(func(s *console.Status) { s.Replicas, s.Quorum, s.Members = 1, 1, up("h1:61619") })
	for name, c := range map[string]struct {
		st   console.Status
		args []string
		want string
	}{
		"no master":        {with(func(s *console.Status) { s.Role, s.Master = console.Electing, "" }), []string{"--force"}, "there is no master"},
		"a slave":          {with(func(s *console.Status) { s.Node, s.Role = "h2:61619", console.Slave }), nil, "run this on the machine of h1:61619"},
		"one is missing":   {missing, nil, "h3:61619 is missing"},
		"one node":         {single, []string{"--transfer"}, "nobody to hand over to"},
		"one, restarted":   {single, []string{"--restart", "true"}, "would be an outage"},
		"two, one dies":    {with(func(s *console.Status) { s.Replicas, s.Members = 2, up("h1:61619", "h2:61619") }), []string{"--restart", "true"}, "needs 2 of its 2 nodes"},
		"nobody to kill":   {node, []string{"--kill", "nowhere"}, "no node is running here"},
		"too much at once": {node, []string{"--rate", "5000"}, "--rate 5000"},
		"too long":         {node, []string{"--watch", "48h"}, "--watch 48h"},
		"two faults":       {node, []string{"--transfer", "--watch", "1s"}, "[transfer watch]"},
		"unknown ports":    {with(func(s *console.Status) { s.Connectors = nil }), nil, "--broker-url"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, _ := serve(t, c.st)
			status := 1
			if strings.HasPrefix(name, "too ") || name == "two faults" { // usage errors
				status = 2
			}
			if _, stderr, code := quorate(t, append([]string{"drill", "--data", dir}, c.args...)...); code != status || !strings.Contains(stderr, c.want) {
				t.Errorf("exit code %d: %s", code, stderr)
			}
		})
	}
	url, err := addresses([]console.Status{node})
	if want := "failover:(stomp://127.0.0.1:61613,stomp://h2:61613,stomp://h3:61613)"; err != nil || url != want {
		t.Errorf("got %s, %v", url, err)
	}
}

func TestScoreIsPrinted(t *testing.T) {
	s := score{Drill: "abc", Fault: "transfer", ConfirmGap: 0.0412, DeliveryGap: 0.06, MaxGap: 3, Sent: 400, Confirmed: 400, MasterBefore: "h1:61619", MasterAfter: "h2:61619"}
	var out bytes.Buffer
	s.judge(nil)
	if err := s.print(&out); err != nil {
		t.Fatal(err)
	}
	s.judge(errors.New("hand over from h1: no slave is up to date"))
	if err := s.print(&out); err != nil {
		t.Fatal(err)
	}
	golden(t, "testdata/drill-score.golden", out.String())
}
