package migrate

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/broker/schedule"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// Besides its message, a job of Quorate has only the following state. Deliveries and quorate job move change that
// state, and the bin preserves it. TestMovedJobOwesTheSameDeliveries compares the deliveries.
//
//	state                          migration                      salvage
//	no cron: due time, count       become the delay and repeat    the same
//	cron: time of the next run     must be the new broker's too   adds the run unless the new broker makes it
//	cron: running series           must be none                   adds each series
//
// A next run that is overdue, rescheduled or in another time zone is not the new broker's next run.

// A cronQuery asks for the first time of a cron entry after a time in milliseconds.
type cronQuery struct {
	entry string
	after int64
}

var cronAnswer = regexp.MustCompile(wording.NextCronTime + `(\d+)`)

// nextCron returns the first time of a cron entry after a given time, in the new broker's time zone. Only Quorate
// reports it. For ActiveMQ, the zone of the old broker or else of this command counts, with a warning.
func (m *mover) nextCron(ctx context.Context, entry string, after int64) (at int64, err error) {
	q := cronQuery{entry, after - after%time.Minute.Milliseconds()}
	if at = m.cronTimes[q]; at != 0 {
		return at, nil
	}
	if at, err = m.askCron(ctx, m.to, q); at == 0 && err == nil {
		m.warnOnce("the new broker does not report its time zone: cron schedules keep their times only if both brokers have the same zone")
		at, err = m.askCron(ctx, m.from, q)
	}
	if err != nil {
		return 0, err
	}
	if at == 0 {
		cron, err := schedule.ParseCron(entry)
		if err != nil {
			return 0, err
		}
		next, _ := cron.Next(time.UnixMilli(after).In(cmp.Or(m.opt.zone, time.Local)))
		at = next.UnixMilli()
	}
	if m.cronTimes == nil {
		m.cronTimes = map[cronQuery]int64{}
	}
	m.cronTimes[q] = at
	return at, nil
}

// askCron returns a broker's answer to q, or 0.
func (m *mover) askCron(ctx context.Context, conn *connection, q cronQuery) (at int64, err error) {
	refusal, err := m.askScheduler(ctx, conn, wire.Property{Name: propCron, Value: q.entry}, wire.Property{Name: propCronAfter, Value: q.after})
	if answer := cronAnswer.FindStringSubmatch(refusal); answer != nil {
		return strconv.ParseInt(answer[1], 10, 64)
	}
	return 0, err
}

// portableCron matches the entries for which ActiveMQ's CronParser finds the same times as Quorate, apart from clock
// changes. That parser can skip a run if an entry restricts both day fields, or has several minutes in restricted hours,
// for example.
var portableCron = func() *regexp.Regexp {
	const minute, hour, weekday = `[0-5]?\d`, `([01]?\d|2[0-3])`, `[0-6]`
	const monthly = minute + ` ` + hour + ` ([1-9]|1\d|2[0-8]) \* \*`
	field := func(value string) string {
		return fmt.Sprintf(`([*?]|\*/\d\d?|%[1]s(-%[1]s)?(,%[1]s(-%[1]s)?)*)`, value)
	}
	return regexp.MustCompile(`^(` + field(minute) + ` [*?]|` + minute + ` ` + field(hour) + `) [*?] [*?] ` + field(weekday) + `$|^` + monthly + `$`)
}()

func unportableCron(j *job) Left {
	return Left{"scheduled message " + j.id, fmt.Sprintf("ActiveMQ may skip runs of its cron entry %q: "+
		"send it to ActiveMQ again from its application, remove it at the old broker with quorate job remove, and run this again", j.cron)}
}

func changedCronRun(j *job) Left {
	return Left{"scheduled message " + j.id, fmt.Sprintf("the new broker would change the next run of its cron entry %q: "+
		"let the old broker deliver a delayed or rescheduled run, give both brokers and this command the same time zone (TZ), "+
		"or resend the job to the new broker and delete it at the old one, and run this again", j.cron)}
}

// changesNextRun reports whether the new broker may start a cron job at another time than its due time. ActiveMQ
// can postpone or skip a run, so the new broker may be earlier than ActiveMQ.
func (m *mover) changesNextRun(ctx context.Context, j *job, now time.Time) (bool, error) {
	if j.cron == "" {
		return false, nil
	}
	at, err := m.nextCron(ctx, j.cron, now.UnixMilli())
	return at > j.due || at < j.due && !j.searched, err
}
