package released

import (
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
	c.send(s.queue("jobs.cron"), "cron", "AMQ_SCHEDULED_CRON", "0 0 1 1 *")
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
	s.equal("jobs", schedules, map[string]schedule{"delayed": {}, "repeating": {Period: "10ms", Left: 2}, "cron": {Cron: "0 0 1 1 *", Left: -1}})

	c := s.stomp()
	c.drain(s.queue("jobs.delayed"), "delayed")
	c.drain(s.queue("jobs.repeating"), "repeating", "repeating", "repeating")
	c.drain(s.queue("jobs.cron"), "cron")
}
