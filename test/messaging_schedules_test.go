package test

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/testkit/wire"
)

var scheduleRules = []rule{
	{name: "delayed messages are delivered in the order of their due times", before: delayedMessages},
	{name: "a repeated message is delivered the requested number of times", before: repeatedMessage},
	{name: "scheduled messages are browsed and removed", before: managedJobs},
	{name: "each of many delayed messages is delivered once and not early", before: manyDelayed},
	{name: "a cron schedule is listed and an invalid one is rejected", before: calendar},
}

// delayHeaders returns the headers for a message that is delayed by d.
func delayHeaders(d time.Duration, headers ...string) []string {
	return append([]string{"AMQ_SCHEDULED_DELAY", strconv.FormatInt(d.Milliseconds(), 10)}, headers...)
}

// A span is the interval in which a delayed message becomes due. Its delay starts at an unknown
// time during the SEND.
type span struct{ from, to time.Time }

// delayedMessages has messages that are due before the failover and messages that are due after it.
func delayedMessages(s *fixture) func(*fixture) {
	const queue = "/queue/later.once"
	c := s.connect()
	sub := c.subscribe(queue)
	due := map[string]span{}
	delay := func(body string, d time.Duration, send func()) {
		began := time.Now()
		send()
		due[body] = span{began.Add(d - tick), time.Now().Add(d)}
	}
	for _, m := range []struct {
		body string
		d    time.Duration
	}{{"fourth", 1500 * time.Millisecond}, {"third", 1200 * time.Millisecond}, {"second", 50 * time.Millisecond}} {
		delay(m.body, m.d, func() { c.send(queue, m.body, delayHeaders(m.d, "colour", "red")...) })
	}
	delay("first", 0, func() { c.send(queue, "first") })
	var got []string // on a slow machine, later messages may arrive too
	for !slices.Contains(got, "first") || !slices.Contains(got, "second") {
		got = append(got, sub.take(1)...)
	}
	delay("fifth", 1600*time.Millisecond, func() {
		c.begin("tx")
		c.send(queue, "fifth", delayHeaders(1600*time.Millisecond, "transaction", "tx", "colour", "red")...)
		c.commit("tx")
	})
	c.begin("not")
	c.send(queue, "never", delayHeaders(10*time.Millisecond, "transaction", "not")...)
	c.abort("not")
	sub.unsubscribe()
	return func(s *fixture) {
		sub := s.connect().subscribe(queue)
		for _, f := range sub.peek(len(due) - len(got)) {
			got = append(got, string(f.Body))
			if h := f.Headers; h["scheduledJobId"] == "" || h["AMQ_SCHEDULED_DELAY"] != "" || h["colour"] != "red" {
				s.Errorf("headers %v", h)
			}
		}
		for i, b := range got {
			for _, before := range got[:i] {
				if before == b || due[before].from.After(due[b].to) {
					s.Errorf("%s came before %s: %q", before, b, got)
				}
			}
		}
	}
}

// repeatedMessage counts the deliveries of a repeating message before and after the failover.
func repeatedMessage(s *fixture) func(*fixture) {
	const queue, period = "/queue/later.again", "150"
	c := s.connect()
	first := c.subscribe(queue)
	c.send(queue, "tick", "AMQ_SCHEDULED_PERIOD", period, "AMQ_SCHEDULED_REPEAT", "5")
	ids := map[string]bool{}
	count := func(from *sub, n int) {
		for len(ids) < n {
			f := from.next()
			ids[f.Headers["message-id"]] = true
			from.ack(f)
		}
	}
	count(first, 2)
	return func(s *fixture) {
		c := s.connect()
		sub := c.subscribe(queue)
		count(sub, 6)
		c.send(queue, "last", delayHeaders(300*time.Millisecond)...)
		s.equal("after the repetitions", sub.take(1), []string{"last"})
	}
}

// managedJobs browses and removes scheduled messages. It selects only those due in 400 days, because
// other rules schedule messages too. The message of the calendar rule is due within a year.
func managedJobs(s *fixture) func(*fixture) {
	const queue, delay = "/queue/later.much", 400 * 24 * time.Hour
	at := func(d time.Duration) string { return strconv.FormatInt(time.Now().Add(d).UnixMilli(), 10) }
	about := []string{"destination", "/topic/ActiveMQ.Scheduler.Management", "ACTION_START_TIME", at(delay - time.Hour), "ACTION_END_TIME", at(delay + time.Hour)}
	manage := func(c *client, headers ...string) {
		c.do("SEND", "", append(slices.Clone(about), headers...)...)
	}
	browse := func(c *client, n int) []*wire.Frame {
		replies := c.subscribe("/temp-queue/jobs", "ack", "auto")
		manage(c, "AMQ_SCHEDULER_ACTION", "BROWSE", "reply-to", "/temp-queue/jobs")
		return replies.peek(n)
	}
	c := s.connect()
	for i, body := range []string{"a", "b", "c"} {
		c.send(queue, body, delayHeaders(delay+time.Duration(i)*time.Minute)...)
	}
	s.equal("jobs", bodies(browse(c, 3)), []string{"a", "b", "c"})
	return func(s *fixture) {
		c := s.connect()
		jobs := browse(c, 3)
		s.equal("jobs", bodies(jobs), []string{"a", "b", "c"})
		manage(c, "AMQ_SCHEDULER_ACTION", "REMOVE", "scheduledJobId", jobs[1].Headers["scheduledJobId"])
		c = s.connect()
		s.equal("with one removed", bodies(browse(c, 2)), []string{"a", "c"})
		manage(c, "AMQ_SCHEDULER_ACTION", "REMOVEALL")
		c = s.connect()
		replies := c.subscribe("/temp-queue/jobs")
		manage(c, "AMQ_SCHEDULER_ACTION", "BROWSE", "reply-to", "/temp-queue/jobs")
		c.send("/temp-queue/jobs", "none")
		s.equal("with all removed", replies.take(1), []string{"none"})
	}
}

// manyDelayed has messages that are due before, during and after the failover.
func manyDelayed(s *fixture) func(*fixture) {
	const queue, n = "/queue/later.many", 40
	c := s.connect()
	due := map[string]time.Time{}
	for i, b := range numbered("d", 0, n) {
		d := time.Duration(n-i) * 100 * time.Millisecond // the last one is due first
		due[b] = time.Now().Add(d)
		c.send(queue, b, delayHeaders(d)...)
	}
	return func(s *fixture) {
		c := s.connect()
		sub := c.subscribe(queue)
		for range n {
			f := sub.next()
			b := string(f.Body)
			at, ok := due[b]
			if early := time.Until(at); !ok || early > tick {
				s.Errorf("%s was delivered twice, or %v too early", b, early)
			}
			delete(due, b)
			sub.ack(f)
		}
		s.equal("left", c.browse(queue), nil)
	}
}

func calendar(s *fixture) func(*fixture) {
	const queue = "/queue/later.cron"
	entry := fmt.Sprintf("0 0 1 %d *", time.Now().AddDate(0, 6, 0).Month()) // months away on any date
	c := s.connect()
	c.send(queue, "yearly", "AMQ_SCHEDULED_CRON", entry)
	s.connect().wantError([]string{"AMQ_SCHEDULED_", "61 * * * *", "0 to 60"}, "SEND", "bad", "destination", queue, "AMQ_SCHEDULED_CRON", "61 * * * *")
	return func(s *fixture) {
		c := s.connect()
		replies := c.subscribe("/temp-queue/jobs", "ack", "auto")
		c.do("SEND", "", "destination", "/topic/ActiveMQ.Scheduler.Management", "AMQ_SCHEDULER_ACTION", "BROWSE", "reply-to", "/temp-queue/jobs")
		for {
			f, err := c.Next(s.wait(), replies.id) // includes scheduled messages of other rules
			s.must(err)
			if string(f.Body) == "yearly" {
				s.equal("entry", []string{f.Headers["AMQ_SCHEDULED_CRON"]}, []string{entry})
				return
			}
		}
	}
}
