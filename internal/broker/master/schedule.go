package master

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/schedule"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// ActiveMQ's names for the properties of a scheduled message.
const (
	propDelay     = "AMQ_SCHEDULED_DELAY"
	propPeriod    = "AMQ_SCHEDULED_PERIOD"
	propRepeat    = "AMQ_SCHEDULED_REPEAT"
	propCron      = "AMQ_SCHEDULED_CRON"
	propJob       = "scheduledJobId" // set on delivery; see withoutOldJob
	propDuplicate = "duplicate-id"   // a consumer that forwards two repetitions with it would lose the second
)

// A scheduledSend holds the schedule of an outgoing message.
type scheduledSend struct {
	plan *schedule.Plan
	due  int64 // milliseconds since 1970, set when it is logged
}

// attachSchedule takes the place of routing for a message that is delivered later. It makes the checks that need the sender.
func (c *localConn) attachSchedule(s *outgoing, plan *schedule.Plan) error {
	ms := c.master
	s.scheduled = &scheduledSend{plan: plan}
	if s.msg.Expiration != 0 && s.msg.Timestamp == 0 { // the time to live restarts from the timestamp
		m := *s.msg
		m.Timestamp, s.msg = ms.now(), &m
	}
	if err := checkNames("send", s.msg.Destination); err != nil {
		return err
	}
	list, _ := s.msg.Destination.Split()                                       // checkNames has reported the error
	if slices.ContainsFunc(list, ms.rules().virtualTopics().standsForOthers) { // a mirror may refuse it
		if _, err := ms.router.plannedRoute(s.msg.Destination); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(list, ms.host.ManagesJobs) {
		return broker.Errorf(broker.KindInvalidDestination, "send", "%s: %s accepts only direct requests, not messages to a list of names", s.msg.Destination, broker.JobDestination)
	}
	if err := c.auth().mayRoute(s.msg.Destination, s.msg, c); err != nil { // check now, because the broker creates missing destinations itself when the message is due
		return err
	}
	if err := c.createScheduled(c.Ctx, s.msg); err != nil {
		return err
	}
	if err := c.auth().checkFormerOwner(s.msg); err != nil {
		return err
	}
	if s.msg = c.withOwner(s.msg); c.Migrates() {
		ms.scheduler.markImported(s.msg, *plan)
		if err := ms.scheduler.ids.prepareForMigratedJobs(); err != nil {
			return err
		}
	}
	if s.retain {
		s.msg = s.msg.With(broker.PropRetain, true)
	}
	return nil
}

// A migration, import or salvage brings jobs, but not the consumers and cached selectors that would route them.
const (
	// anySelector marks an occurrence for which the known selectors may be incomplete. The bit is never stored.
	anySelector message.Blank = 1 << 6
	// endlessImportGrace limits anySelector for an endless job, whose unwanted copies would fill the queues.
	endlessImportGrace = 24 * time.Hour
)

// markImported adds to the result of withOwner the last due time that gets anySelector.
func (s *scheduler) markImported(m *message.Message, plan schedule.Plan) {
	until := int64(math.MaxInt64)
	if now := s.master.cfg.Now(); plan.Cron != "" || plan.Repeat < 0 {
		until = addMillis(plan.First(now.UnixMilli(), now.Location()), endlessImportGrace.Milliseconds())
	}
	first := slices.IndexFunc(m.Properties, func(p message.Property) bool { return p.Name == propOwner })
	m.Properties = slices.Insert(m.Properties, first+1, message.Property{Name: propOwner, Value: until})
}

// isImported reports whether the mark of markImported applies at a due time.
func isImported(job *message.Message, due int64) bool {
	return slices.ContainsFunc(job.Properties, func(p message.Property) bool {
		until, ok := p.Value.(int64)
		return ok && p.Name == propOwner && due <= until
	})
}

// checkNames returns an error if d contains an invalid name, so that a
// later send to d would fail.
func checkNames(op string, d message.Destination) error {
	list, err := d.Split()
	if err != nil {
		return &broker.Error{Kind: broker.KindInvalidDestination, Op: op, Err: err}
	}
	for _, one := range list {
		if err := broker.CheckName(op, one); err != nil {
			return err
		}
	}
	return nil
}

// withoutOldJob removes the job id from a message that an application schedules again. A job id prevents scheduling, so that
// a message which a bridge, a tool or an operator passes on is not delayed twice.
func (c *localConn) withoutOldJob(s *outgoing, m *message.Message) *message.Message {
	if _, delivered := m.Property(propJob); !delivered || s.only != nil {
		return m
	}
	passedOn := s.producer.Forwarded || s.kind == copiedSend || c.Migrates()
	if passedOn || !slices.ContainsFunc(m.Properties, requestsSchedule) {
		return m
	}
	return m.Without(propJob)
}

func requestsSchedule(p message.Property) bool {
	return p.Value != nil && slices.Contains([]string{propDelay, propPeriod, propCron}, p.Name)
}

// planOf returns the schedule that the properties of a message request, or nil.
func (s *scheduler) planOf(m *message.Message, from *localConn) (*schedule.Plan, error) {
	if !slices.ContainsFunc(m.Properties, func(p message.Property) bool { return strings.HasPrefix(p.Name, broker.PropScheduled) }) {
		return nil, nil
	}
	if _, asksReach := m.Property(propReachOf); s.master.cfg.NoScheduler && !asksReach { // a rollback needs the rules in any case
		return nil, nil
	}
	var q schedule.Request
	asked := false
	for _, p := range m.Properties {
		var n int64
		var err error
		if p.Value == nil && p.Name != propJob {
			continue // the Java client sends null for a value that it cannot convert, and ActiveMQ ignores it
		}
		switch p.Name {
		case propJob:
			return nil, nil
		case propDelay: // a negative delay counts as zero
			n, err = toInt64(p.Value)
			asked, q.Delay = true, max(n, 0)
		case propPeriod:
			q.Period, err = toInt64(p.Value)
			asked = true
		case propRepeat:
			n, err = toInt64(p.Value)
			if q.Repeat = int(n); n != int64(int32(n)) {
				err = fmt.Errorf("%d is out of range", n)
			}
		case propCron:
			q.Cron = fmt.Sprint(p.Value)
			asked = true
		}
		if err != nil {
			return nil, broker.Errorf(broker.KindInvalidArgument, wording.Send, wording.Property+"%s: %v%s%s", p.Name, err, s.cronAnswer(m), from.reachAnswer(m))
		}
	}
	if !asked || s.master.cfg.NoScheduler {
		return nil, nil
	}
	if max := s.master.cfg.MaxRepeat; max > 0 && q.Repeat > max {
		return nil, broker.Errorf(broker.KindInvalidArgument, wording.Send, wording.Property+"%s is %d, and the limit is %d (maxSchedulerRepeatAllowed)", propRepeat, q.Repeat, max)
	}
	plan, err := schedule.New(q)
	if err != nil {
		return nil, broker.Errorf(broker.KindInvalidArgument, wording.Send, wording.Properties+"%s…: %v", broker.PropScheduled, err)
	}
	return plan, nil
}

// toInt64 converts a property value to an integer, as ActiveMQ does.
func toInt64(v any) (int64, error) {
	switch v := v.(type) {
	case int8:
		return int64(v), nil
	case int16:
		return int64(v), nil
	case int32:
		return int64(v), nil
	case int64:
		return v, nil
	case float32:
		return toInt64(float64(v))
	case float64:
		if n := int64(v); float64(n) == v && v < 1<<63 {
			return n, nil
		}
	case string:
		n, err := strconv.ParseInt(strings.TrimSpace(v), 10, 64)
		if err != nil {
			return 0, fmt.Errorf("%q is not an integer", v)
		}
		return n, nil
	}
	return 0, fmt.Errorf("%v (%T) is not an integer", v, v)
}

// schedule adds the message to a batch as a scheduled message. Its delay starts now, which in a
// transaction is the time of the commit.
func (s *outgoing) schedule(ms *master, b *store.Batch) {
	now := ms.cfg.Now()
	s.scheduled.due = s.scheduled.plan.First(now.UnixMilli(), now.Location())
	b.Schedule(store.Schedule{
		Due: s.scheduled.due, Spec: s.scheduled.plan.Append(nil), Header: s.msg.AppendHeader(nil), Body: s.msg.Body,
		Producer: s.producer.Name, Sequence: s.producer.Sequence, ID: s.producer.ID,
	})
}

// occurrenceOf returns the form in which a scheduled message is delivered at now: with its job id and
// without the scheduling properties. Each delivery of a repeating message gets a new id. The time
// to live starts at now [ActiveMQ SchedulerBroker].
func (s *scheduler) occurrenceOf(m *message.Message, j *store.Job, plan *schedule.Plan, now int64) *message.Message {
	c := *m
	if isImported(m, j.Due) {
		c.Blank |= anySelector
	}
	c.Properties = make([]message.Property, 0, len(m.Properties)+1)
	for _, p := range m.Properties {
		switch p.Name {
		case propDelay, propPeriod, propRepeat, propCron, propOwner:
		default:
			c.Properties = append(c.Properties, p)
		}
	}
	c.Properties = append(c.Properties, message.Property{Name: propJob, Value: s.ids.format(j.ID)})
	if plan.Repeat != 0 || plan.Cron != "" {
		c.ID, c.Identity = s.master.identities.repeatID(), ""
		c.Properties = slices.DeleteFunc(c.Properties, func(p message.Property) bool { return p.Name == propDuplicate })
		if id, _ := m.Property(session.ExpiryOf); id == m.ID {
			c = *c.With(session.ExpiryOf, c.ID)
		}
		if m.Native != nil {
			native := *m.Native
			native.ID, c.Native = "", &native
		}
	}
	if c.Timestamp > 0 && c.Expiration > c.Timestamp && now > c.Timestamp {
		c.Expiration = addMillis(c.Expiration, now-c.Timestamp)
		c.Timestamp = now
	}
	counted := plan.Cron == "" && plan.Repeat > 0 // such a series resumes where it was
	if s.master.precedesRestore(j.Due) || counted && s.ids.isRestored(j.ID) {
		return asResent(&c)
	}
	return &c
}

// withOwner returns a message for scheduling whose propOwner identifies the connection's user. A
// value that the client supplied is removed.
func (c *localConn) withOwner(m *message.Message) *message.Message {
	if c.auth().enabled() && !strings.HasPrefix(c.scheduledBy, byOperator) {
		user, name := c.Principal.Load().User, ""
		if user.Proven() {
			name = user.User
		}
		m = m.With(propOwner, name)
		m.Properties = append(m.Properties, message.Property{Name: propOwner, Value: user.Record()})
		return m
	}
	if c.Info().Protocol == internalProtocol {
		return m.With(propOwner, []byte(cmp.Or(c.scheduledBy, byOperator)))
	}
	return m.With(propOwner, []byte(c.recordOrClaim()))
}
