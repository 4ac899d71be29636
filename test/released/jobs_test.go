package released

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"
)

const jobDelay = 30 * 24 * time.Hour

// A schedule holds the columns of "job list" that describe how a scheduled message repeats.
type schedule struct {
	Period, Cron string
	Left         int
}

func writeJobs(s *scene) {
	c, delay := s.stomp(), strconv.FormatInt(jobDelay.Milliseconds(), 10)
	c.send(s.queue("jobs.delayed"), "delayed", "AMQ_SCHEDULED_DELAY", delay)
	c.send(s.queue("jobs.repeating"), "repeating", "AMQ_SCHEDULED_DELAY", delay, "AMQ_SCHEDULED_PERIOD", "10", "AMQ_SCHEDULED_REPEAT", "2")
	// The job must not become due during the recording or the checks, so its month is half a year away.
	cron := fmt.Sprintf("0 0 1 %d *", time.Now().AddDate(0, 6, 0).Month())
	c.send(s.queue("jobs.cron"), "cron", "AMQ_SCHEDULED_CRON", cron)
	s.observe("jobs", map[string]string{"cron": cron})
}

func checkJobs(s *scene) {
	schedules := map[string]schedule{}
	for _, job := range list[struct {
		Name, Destination string
		At                time.Time
		schedule
	}](s, "job", "list") {
		_, kind, own := strings.Cut(job.Destination, s.name("jobs."))
		if !own {
			continue
		}
		schedules[kind] = job.schedule
		if due := s.node.observations.Time.Add(jobDelay); kind != "cron" && job.At.Sub(due).Abs() > 10*time.Minute {
			s.Errorf("the %s job is due at %v, want about %v", kind, job.At, due)
		}
		s.operator("job", "move", job.Name, time.Now().Add(s.node.clock).Format(time.RFC3339Nano))
	}
	cron := cmp.Or(s.node.observations.Values[s.name("jobs")]["cron"], "0 0 1 1 *") // the entry in the archives before 0.3
	s.equal("jobs", schedules, map[string]schedule{"delayed": {}, "repeating": {Period: "10ms", Left: 2}, "cron": {Cron: cron, Left: -1}})

	c := s.stomp()
	c.drain(s.queue("jobs.delayed"), "delayed")
	c.drain(s.queue("jobs.repeating"), "repeating", "repeating", "repeating")
	c.drain(s.queue("jobs.cron"), "cron")
}
