package migrate

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/openwire/wire"
)

// Properties of scheduled messages.
const (
	propDelay  = "AMQ_SCHEDULED_DELAY"
	propPeriod = "AMQ_SCHEDULED_PERIOD"
	propRepeat = "AMQ_SCHEDULED_REPEAT"
	propCron   = "AMQ_SCHEDULED_CRON"
	propJob    = "scheduledJobId"
	propAction = "AMQ_SCHEDULER_ACTION"

	propDue  = "QuorateDue"  // what a Quorate tells of a scheduled message: the next delivery
	propLeft = "QuorateLeft" // and how many are behind that one

	propExpiration = "QuorateExpiration" // of a message on its way
	propSent       = "QuorateSent"       // its time stamp
	propFrom       = "QuorateFrom"       // the broker that it comes from
)

// A job is a scheduled message as a broker shows it.
type job struct {
	id                    string
	from                  string // the old broker, if the message is on its way
	delay, period, repeat int64  // milliseconds; repeat is -1 for ever
	due, remaining        int64  // the next delivery and how many are behind it, if the broker tells
	cron                  string
	expiration            int64
	properties            []wire.Property // those of the application
	verbatim              string          // see wire.DecodeProperties
	listed                *wire.Message
}

func readJob(m *wire.Message) (*job, error) {
	all, verbatim, err := wire.DecodeProperties(m.Properties)
	if err != nil {
		return nil, fmt.Errorf("a scheduled message: %w", err)
	}
	j := &job{listed: m, verbatim: verbatim, expiration: m.Expiration}
	for _, p := range all {
		switch p.Name {
		case propDelay:
			j.delay, err = parseNumber(p.Value)
		case propPeriod:
			j.period, err = parseNumber(p.Value)
		case propRepeat:
			j.repeat, err = parseNumber(p.Value)
		case propCron:
			j.cron = fmt.Sprint(p.Value)
		case propJob:
			j.id = fmt.Sprint(p.Value)
		case propFrom:
			j.from = fmt.Sprint(p.Value)
		case propExpiration:
			j.expiration, err = parseNumber(p.Value)
		case propSent:
			m.Timestamp, err = parseNumber(p.Value)
		case propDue:
			j.due, err = parseNumber(p.Value)
		case propLeft:
			j.remaining, err = parseNumber(p.Value)
		default:
			j.properties = append(j.properties, p)
		}
		if err != nil {
			return nil, fmt.Errorf("scheduled message %s: property %s: %w", j.id, p.Name, err)
		}
	}
	return j, nil
}

// farthest is the longest time that is reckoned with, in milliseconds: 10,000 years.
const maxMillis = 10_000 * 365 * 86_400_000

// whole reads a number as ActiveMQ converts it.
func parseNumber(v any) (int64, error) {
	n, err := strconv.ParseInt(strings.TrimSpace(fmt.Sprint(v)), 10, 64)
	return max(min(n, maxMillis), -maxMillis), err
}

// next returns when a message without a cron entry is delivered after now, and how many deliveries
// are left behind that one. A time that is over says that it is late.
func (j *job) next(now time.Time) (at, left int64) {
	if at, left = j.due, j.remaining; at == 0 {
		at, left = j.estimateDue(now), j.repeat
	}
	if late := now.UnixMilli() - at; late >= 0 && j.period > 0 && left != 0 {
		times := late/j.period + 1
		if left > 0 {
			times = min(times, left)
		}
		at += times * j.period
		if left > 0 {
			left -= times
		}
	}
	return at, left
}

// guess returns when the first delivery of a message is due at an ActiveMQ, which does not tell: its delay began when
// it was sent. Where the sender has left the time stamp out it begins now, as nothing may come too early.
func (j *job) estimateDue(now time.Time) int64 {
	first := j.delay
	if first <= 0 {
		first = j.period
	}
	return cmp.Or(j.listed.Timestamp, now.UnixMilli()) + first
}

// overdue is how long after its time a message is still awaited from the old broker.
const maxOverdue = time.Minute

// isDue reports whether a delivery is so near that the old broker makes it. One that comes again
// within that time is never far from a delivery.
func (j *job) isDue(now time.Time) bool {
	if j.cron != "" {
		return false
	}
	at, left := j.next(now)
	margin := dueMargin.Milliseconds()
	if left != 0 {
		margin = min(margin, j.period/2)
	}
	wait := at - now.UnixMilli()
	return wait < margin && wait > -maxOverdue.Milliseconds()
}

// message returns what has the new broker schedule it. ActiveMQ does not show the type of a
// scheduled message, nor whether it is persistent: it is, on its disk.
func (j *job) message(now time.Time) (*wire.Message, error) {
	m := *j.listed
	m.Destination, m.OriginalDestination = m.OriginalDestination, nil
	m.JMSType, m.Persistent, m.Expiration = "", true, j.expiration
	m.TargetConsumerID, m.BrokerPath, m.Cluster, m.RedeliveryCounter = nil, nil, nil, 0
	m.Arrival, m.BrokerInTime, m.BrokerOutTime = 0, 0, 0
	m.TransactionID, m.OriginalTransactionID = nil, nil // ActiveMQ shows the one that it came in
	delay, left := j.delay, j.repeat
	if j.cron == "" {
		var at int64
		at, left = j.next(now)
		delay = max(at-now.UnixMilli(), 1)
	}
	var scheduling []wire.Property
	for _, p := range []wire.Property{{Name: propDelay, Value: delay}, {Name: propPeriod, Value: j.period}, {Name: propRepeat, Value: int32(left)}, {Name: propCron, Value: j.cron}} {
		if p.Value != int64(0) && p.Value != int32(0) && p.Value != "" {
			scheduling = append(scheduling, p)
		}
	}
	var err error
	m.Properties, err = wire.AppendProperties(nil, append(scheduling, j.properties...), j.verbatim)
	return &m, err
}
