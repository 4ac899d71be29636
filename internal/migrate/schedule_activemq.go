package migrate

import (
	"context"
	"regexp"
	"slices"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// ActiveMQ's list of jobs has no due times. The clock cannot replace them for an endless job, because the scheduler can
// be behind, and each late delivery shifts the later ones. ActiveMQ does list the jobs of an interval, so a binary
// search finds the times.
//
// A due time only grows, and only a listed job moves to the later half. The result is therefore never too late:
// ActiveMQ has delivered every run before it.

// dueStep is the precision of the search in milliseconds. It divides a minute, so cron times are exact.
const dueStep = 250

// dueTimes holds the results of the search by job id.
type dueTimes map[string]int64

// An intervalList calls f for each job that is due from first to last, inclusive.
type intervalList func(first, last int64, f func(*job)) error

// findDueTimes sets m.dueTimes for one pass.
func (m *mover) findDueTimes(ctx context.Context) error {
	if m.from.isQuorate() {
		return nil
	}
	var ids []string
	err := m.from.eachJob(ctx, func(j *job) {
		if j.lacksDueTime() && m.opt.includes(j.listed.OriginalDestination) {
			ids = append(ids, j.id)
		}
	})
	if err != nil {
		return err
	}
	m.dueTimes = dueTimes{}
	return m.dueTimes.search(ids, 0, maxMillis, func(first, last int64, f func(*job)) error {
		return m.from.eachJob(ctx, f, wire.Property{Name: propStart, Value: first}, wire.Property{Name: propEnd, Value: last})
	})
}

// search finds the times of jobs that are due from start until before end. Both are multiples of dueStep,
// and of a minute if they are further apart than that.
func (d dueTimes) search(ids []string, start, end int64, list intervalList) error {
	if len(ids) == 0 || end-start <= dueStep {
		for _, id := range ids {
			d[id] = max(start, 1) // 0 means unknown
		}
		return nil
	}
	middle, listed := (start+end)/2/dueStep*dueStep, map[string]bool{}
	const minute = 60_000
	if end-start > minute {
		middle -= middle % minute
	} else if end-start == minute { // a cron job is usually due at the start of a minute
		middle = start + dueStep
	}
	if err := list(middle, end-1, func(j *job) { listed[j.id] = true }); err != nil {
		return err
	}
	halves := map[bool][]string{}
	for _, id := range ids {
		halves[listed[id]] = append(halves[listed[id]], id)
	}
	if err := d.search(halves[true], middle, end, list); err != nil {
		return err
	}
	return d.search(halves[false], start, middle, list)
}

// lacksDueTime reports whether nothing shows which runs of an endless job the old broker has delivered.
func (j *job) lacksDueTime() bool { return j.due == 0 && j.isEndless() }

// complete sets the fields of a job that the list of ActiveMQ omits.
func (d dueTimes) complete(j *job, version string) {
	j.ambiguous = !j.hasUniqueID(version)
	if at := d[j.id]; at != 0 && j.isEndless() {
		j.due, j.remaining, j.searched = at, -1, true
	}
}

// searchResult returns the properties that keep the result of the search in a staged copy, as Quorate would list it.
// A series is a separate job at ActiveMQ.
func (j *job) searchResult() []wire.Property {
	if !j.searched {
		return nil
	}
	return []wire.Property{{Name: propDue, Value: j.due}, {Name: propLeft, Value: j.remaining}, {Name: propSeries, Value: int64(0)}}
}

// countingVersion matches ActiveMQ 5.15.8 and later; see jobIDIsMessageID.
var countingVersion = regexp.MustCompile(`^(5\.15\.([89]|\d\d)|5\.(1[6-9]|[2-9]\d)|[6-9]\.)`)

// hasUniqueID reports whether the job id is a producer's id with a sequence number. The list cannot show that any other
// id is unique, because it omits expired and later jobs. An AMQP sender can choose an id of any form, and the
// redeliveries of a message to several consumers can share its id.
func (j *job) hasUniqueID(version string) bool {
	_, _, counted := wire.ParseMessageID(j.id)
	fromAMQP := slices.ContainsFunc(j.properties, func(p wire.Property) bool { return strings.HasPrefix(p.Name, "JMS_AMQP_") })
	return counted && !j.isRedelivery() && (!fromAMQP || countingVersion.MatchString(version))
}
