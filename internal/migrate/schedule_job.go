package migrate

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// Properties of scheduled messages.
const (
	propScheduled = "AMQ_SCHEDULED_" // the prefix of the next four names

	propDelay  = "AMQ_SCHEDULED_DELAY"
	propPeriod = "AMQ_SCHEDULED_PERIOD"
	propRepeat = "AMQ_SCHEDULED_REPEAT"
	propCron   = "AMQ_SCHEDULED_CRON"
	propJob    = "scheduledJobId"
	propAction = "AMQ_SCHEDULER_ACTION"
	propStart  = "ACTION_START_TIME"
	propEnd    = "ACTION_END_TIME"

	propDue  = "QuorateDue"  // reported by Quorate: the time of the next delivery
	propLeft = "QuorateLeft" // reported by Quorate: the number of deliveries after the next one

	propMove        = "QuorateMove"        // asks Quorate to keep a removed job in its bin, and to report the next five
	propType        = "QuorateJMSType"     // the original JMSType
	propBinTime     = "QuorateBinTime"     // binTime in milliseconds
	propSeries      = "QuorateSeries"      // the number of running series of a cron job
	propAnySelector = "QuorateAnySelector" // the job was imported, so it reaches every selectorAware queue
	propRefused     = "QuorateRefused"     // the job's sender is not known to have the permissions for its delivery

	propOwner = "quorate-scheduled-by" // in a Quorate store, but not in the list of jobs

	propCronAfter   = "QuorateCronAfter" // see askCron
	propReachOf     = "QuorateReachOf"   // see askReach
	propReachOffset = "QuorateReachOffset"

	propExpiration = "QuorateExpiration" // reported by Quorate, and in the staging queue: the original expiration
	propSent       = "QuorateSent"       // in the staging queue: the original timestamp
	propStaged     = "QuorateStaged"     // in the staging queue: the time of the copy, which a salvage must not change
	propFrom       = "QuorateFrom"       // in the staging queue: the old broker
)

// A job is a scheduled message, as listed by a broker's scheduler or read from the staging queue.
type job struct {
	id                    string
	from                  string // the old broker, for a job in the staging queue
	delay, period, repeat int64  // delay and period are in milliseconds; a repeat of -1 means forever
	due, remaining        int64  // the next delivery and the number of later ones, if the broker reports them
	cron                  string
	series                int64 // see propSeries
	seriesKnown           bool
	expiration            int64
	typeKnown             bool            // listed has the original JMSType
	anySelector           bool            // see propAnySelector
	refused               bool            // see propRefused
	binTime               int64           // how many milliseconds the old broker keeps a copy
	properties            []wire.Property // the application's properties
	verbatim              string          // see wire.DecodeProperties
	listed                *wire.Message
	unreadable            error // from readJob; such a job stays at its broker
	ambiguous             bool  // ActiveMQ may have another job with this id
	searched              bool  // due comes from dueTimes

	// The old broker has stopped delivering a staged job at some time between held and removed.
	held, removed time.Time
	inDoubt       bool // the next delivery may be a duplicate
	toActiveMQ    bool // see timing
	present       bool // the new broker lists the endless job, but may lack its missed run
}

// readJob decodes a job. After an error, the result still identifies the job.
func readJob(m *wire.Message) (*job, error) {
	all, verbatim, err := wire.DecodeProperties(m.Properties)
	if err != nil {
		return &job{id: fmt.Sprint(m.MessageID), listed: m}, fmt.Errorf("read the properties: %w", err)
	}
	j := &job{listed: m, verbatim: verbatim, expiration: m.Expiration}
	var invalid error
	for _, p := range all {
		if p.Value == nil && slices.Contains([]string{propDelay, propPeriod, propRepeat, propCron}, p.Name) {
			continue // as both schedulers do
		}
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
		case propStaged:
			var at int64
			at, err = parseNumber(p.Value)
			j.held = time.UnixMilli(at)
		case propType:
			m.JMSType, j.typeKnown = p.Value.(string)
		case propAnySelector:
			j.anySelector, _ = p.Value.(bool)
		case propRefused:
			j.refused, _ = p.Value.(bool)
		case propBinTime:
			j.binTime, err = parseNumber(p.Value)
		case propSeries:
			j.series, err = parseNumber(p.Value)
			j.seriesKnown = true
		case propDue:
			j.due, err = parseNumber(p.Value)
		case propLeft:
			j.remaining, err = parseNumber(p.Value)
		default:
			j.properties = append(j.properties, p)
		}
		if err != nil && invalid == nil {
			invalid = fmt.Errorf("property %s: %w", p.Name, err)
		}
	}
	return j, invalid
}

// stagedName identifies a message of the staging queue, also after a salvage.
func (j *job) stagedName() string {
	return fmt.Sprintf("%v %x", j.listed.MessageID.Untagged(), j.contentKey())
}

// sortedProperties returns the application's properties in a comparable form. ActiveMQ does not keep their order.
func (j *job) sortedProperties() (all []string) {
	for _, p := range j.properties {
		if p.Name != propOwner {
			all = append(all, fmt.Sprintf("%q %T %#[2]v", p.Name, p.Value))
		}
	}
	slices.Sort(all)
	return all
}

// repetitionID matches the job id that ActiveMQ generates for the repetitions of a cron job.
var repetitionID = regexp.MustCompile(`^ID:.*-\d+-\d+-\d+:\d+$`)

// repeatsCronRun reports whether ActiveMQ has created the job for the repetitions of one run of a cron job. ActiveMQ
// lists it with the properties of the cron job, and without its remaining deliveries. Quorate reports the running series.
func (j *job) repeatsCronRun() bool {
	if j.seriesKnown {
		return j.series > 0
	}
	return j.cron != "" && j.repeat != 0 && repetitionID.MatchString(j.id)
}

// isRedelivery reports whether redeliveryPlugin has scheduled a message that a consumer has seen.
func (j *job) isRedelivery() bool {
	return slices.ContainsFunc(j.properties, func(p wire.Property) bool { return p.Name == "redeliveryDelay" })
}

// hasUnknownCount reports whether ActiveMQ may have begun a limited number of repetitions. It does not report how many
// remain. The clock does not show that either, because ActiveMQ postpones them while it is down or slow.
func (j *job) hasUnknownCount(now time.Time) bool {
	return j.due == 0 && j.cron == "" && j.repeat > 0 && (j.listed.Timestamp == 0 || j.estimateDue(now) <= now.UnixMilli())
}

// repeatsRapidly reports whether Quorate delivers a limited number of repetitions too often for a move between two of
// them, and for too long to wait for the last one.
func (j *job) repeatsRapidly(now time.Time) bool {
	return j.period < 2*dueMargin.Milliseconds() && j.remaining*max(j.period, 1) > maxOverdue.Milliseconds() && j.isDue(now)
}

// maxMillis limits the times of a job to 10,000 years, in milliseconds.
const maxMillis = 10_000 * 365 * 86_400_000

// parseNumber converts a property value to a number as a scheduler does, and limits it to ±maxMillis.
func parseNumber(v any) (int64, error) {
	switch f := v.(type) {
	case float32:
		return parseNumber(float64(f))
	case float64:
		v = strconv.FormatFloat(f, 'f', -1, 64)
	}
	n, err := strconv.ParseInt(strings.TrimSpace(fmt.Sprint(v)), 10, 64)
	return max(min(n, maxMillis), -maxMillis), err
}

// next returns the time of the next delivery of a job that has no cron expression, and the number
// of deliveries that follow. A time in the past means that the job is overdue. Only an endless job
// advances with the clock, because a broker postpones late repetitions and still owes all of them.
func (j *job) next(now time.Time) (at, left int64) {
	if at, left = j.due, j.remaining; at == 0 {
		at, left = j.estimateDue(now), j.repeat
	}
	if late := now.UnixMilli() - at; late >= 0 && j.period > 0 && left < 0 {
		at += (late/j.period + 1) * j.period
	}
	return at, left
}

// resume is like next, but the delay of a finite job without a timestamp counts from held.
func (j *job) resume(now time.Time) (at, left int64) {
	if j.repeat < 0 || j.held.IsZero() || j.held.After(now) {
		return j.next(now)
	}
	return j.next(j.held)
}

// isEndless reports whether the job follows the clock, so that a new scheduler omits the runs before its arrival.
func (j *job) isEndless() bool { return j.cron != "" || j.repeat < 0 }

// estimateDue estimates the time of a job's first delivery, which ActiveMQ does not report. The
// job's delay counts from the message's timestamp. If there is no timestamp, the delay counts from
// now, so that the message is never delivered early.
func (j *job) estimateDue(now time.Time) int64 {
	first := j.delay
	if first <= 0 {
		first = j.period
	}
	return cmp.Or(j.listed.Timestamp, now.UnixMilli()) + first
}

// maxOverdue is how long the command waits for the old broker to deliver an overdue job.
const maxOverdue = time.Minute

// behind returns how long the old broker may have owed a delivery of a repeating job, for example because its
// queue is full. A job with a short period may always be late by the time of its move, which does not count.
// missedRun keeps that delivery of an endless job.
func (j *job) behind(now time.Time) time.Duration {
	late, rapid := now.UnixMilli()-j.due, j.cron == "" && j.period < 2*dueMargin.Milliseconds()
	if j.due == 0 || j.remaining == 0 || late < 0 || rapid && late < maxOverdue.Milliseconds() {
		return 0
	}
	return now.Sub(time.UnixMilli(j.due))
}

// isDue reports whether the job's next delivery is within dueMargin, in which case the job is left
// to the old broker. For an endless job the margin is at most half the period, because the job
// would otherwise always count as due and never move.
func (j *job) isDue(now time.Time) bool {
	if j.behind(now) > 0 {
		return true
	}
	if j.cron != "" {
		return time.UnixMilli(j.due).Sub(now).Abs() < dueMargin
	}
	at, left := j.next(now)
	margin := dueMargin.Milliseconds()
	if left < 0 {
		margin = min(margin, j.period/2)
	}
	wait := at - now.UnixMilli()
	return wait < margin && wait > -maxOverdue.Milliseconds()
}

// timing returns the delay and the number of repetitions that the job gets at the new broker.
func (j *job) timing(now time.Time) (delay, left int64) {
	if j.cron != "" {
		return j.delay, j.repeat
	}
	at, left := j.resume(now)
	if j.toActiveMQ && at > now.UnixMilli() {
		// ActiveMQ 5.15.3 counts a delay from the next half second, and serves only two distinct due times per second.
		// The added step keeps the job from being early at a broker that rounds down to the second instead.
		const step = 500
		return ((at+step-1)/step - now.UnixMilli()/step + 1) * step, left
	}
	return max(at-now.UnixMilli(), 1), left
}

// message returns the message that schedules the job at the new broker. A scheduler does not report
// the delivery mode. The result is persistent, because ActiveMQ keeps all scheduled messages on disk.
func (j *job) message(now time.Time) (*wire.Message, error) {
	m := *j.listed
	m.Destination, m.OriginalDestination = m.OriginalDestination, nil
	m.Persistent, m.Expiration = true, j.expiration
	if !j.typeKnown {
		m.JMSType = ""
	}
	m.TargetConsumerID, m.BrokerPath, m.Cluster, m.RedeliveryCounter = nil, nil, nil, 0
	m.Arrival, m.BrokerInTime, m.BrokerOutTime = 0, 0, 0
	m.TransactionID, m.OriginalTransactionID = nil, nil // ActiveMQ's scheduler reports the transaction in which the message was originally sent
	if j.isRedelivery() {
		m.RedeliveryCounter = j.listed.RedeliveryCounter
	}
	if j.inDoubt {
		m.RedeliveryCounter = max(m.RedeliveryCounter, 1)
	}
	delay, left := j.timing(now)
	period := j.period
	if j.cron != "" && left == 0 { // Quorate ignores both, and ActiveMQ would postpone the next run by them
		delay, period = 0, 0
	}
	var scheduling []wire.Property
	for _, p := range []wire.Property{{Name: propDelay, Value: delay}, {Name: propPeriod, Value: period}, {Name: propRepeat, Value: int32(left)}, {Name: propCron, Value: j.cron}} {
		if p.Value != int64(0) && p.Value != int32(0) && p.Value != "" {
			scheduling = append(scheduling, p)
		}
	}
	var err error
	m.Properties, err = wire.AppendProperties(nil, append(scheduling, j.properties...), j.verbatim)
	return &m, err
}
