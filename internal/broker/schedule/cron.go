package schedule

import (
	"errors"
	"fmt"
	"math/bits"
	"strconv"
	"strings"
	"time"
)

// ErrCron is returned for a cron entry that is malformed or never matches.
var ErrCron = errors.New("invalid cron entry")

// MaxCron is the longest cron entry in bytes.
const MaxCron = 256

// A Cron is a five-field cron entry, interpreted as in ActiveMQ: minute, hour, day of the month,
// month and day of the week (0 and 7 are both Sunday). A field may contain "*", numbers, ranges
// ("1-5"), lists ("1,3") and a step. A step keeps the values that are divisible by it, so "5-30/10"
// means 10, 20 and 30. If both day fields are restricted, a day matches if either field does. "?"
// means "*", minute 60 is minute 0, and hour 24 is hour 0.
type Cron struct {
	minute, hour, day, month, weekday uint64 // bit sets of the matching values
	anyDay                            bool   // the day of the month or of the week is "*"
}

// fields lists the names and ranges of the fields, in order.
var fields = [...]struct {
	name   string
	lo, hi int
}{{"minute", 0, 60}, {"hour", 0, 24}, {"day of the month", 1, 31}, {"month", 1, 12}, {"day of the week", 0, 7}}

// ParseCron parses a cron entry. Its errors wrap ErrCron.
func ParseCron(entry string) (*Cron, error) {
	if len(entry) > MaxCron {
		return nil, fmt.Errorf("%w: the entry is %d bytes, the limit is %d", ErrCron, len(entry), MaxCron)
	}
	f := strings.Fields(strings.ReplaceAll(entry, "?", "*"))
	if len(f) != len(fields) {
		return nil, fmt.Errorf("%w %q: found %d fields, expected five: minute, hour, day of the month, month, day of the week", ErrCron, entry, len(f))
	}
	var sets [len(fields)]uint64
	for i, text := range f {
		set, err := parseField(text, fields[i].lo, fields[i].hi)
		if err != nil {
			return nil, fmt.Errorf("%w %q: %s: %w", ErrCron, entry, fields[i].name, err)
		}
		sets[i] = set
	}
	c := &Cron{minute: wrap(sets[0], 60), hour: wrap(sets[1], 24), day: sets[2], month: sets[3], weekday: sets[4], anyDay: f[2] == "*" || f[4] == "*"}
	if c.weekday&(1<<7) != 0 {
		c.weekday |= 1
	}
	if _, ok := c.Next(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)); !ok {
		return nil, fmt.Errorf("%w %q: no date matches", ErrCron, entry)
	}
	return c, nil
}

// maxStep is the largest step in a cron field. A step above the range of its field matches only the
// value 0.
const maxStep = 100000

// wrap replaces the value end in a bit set with 0, so that minute 60 means minute 0 and hour 24
// means hour 0.
func wrap(set uint64, end int) uint64 { return set&^(1<<end) | set>>end&1 }

// parseField parses one field into a bit set.
func parseField(text string, lo, hi int) (set uint64, err error) {
	list, step, stepped := strings.Cut(text, "/")
	parts := strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
	if len(parts) == 0 {
		return 0, fmt.Errorf("%q has no value", text)
	}
	for _, part := range parts {
		from, to := lo, hi
		if part != "*" {
			if from, to, err = parseRange(part, lo, hi); err != nil {
				return 0, err
			}
		}
		for v := from; v <= to; v++ {
			set |= 1 << v
		}
	}
	if !stepped {
		return set, nil
	}
	n, err := parseNumber(step, 1, maxStep)
	if err != nil {
		return 0, err
	}
	for v := lo; v <= hi; v++ {
		if v%n != 0 {
			set &^= 1 << v
		}
	}
	if set == 0 {
		return 0, fmt.Errorf("no value of %q is divisible by the step %d", list, n)
	}
	return set, nil
}

// parseRange parses a number or a range.
func parseRange(text string, lo, hi int) (from, to int, err error) {
	first, last, isRange := strings.Cut(text, "-")
	if from, err = parseNumber(first, lo, hi); err != nil || !isRange {
		return from, from, err
	}
	if to, err = parseNumber(last, lo, hi); err == nil && to < from {
		err = fmt.Errorf("the range %q ends before it begins", text)
	}
	return from, to, err
}

func parseNumber(text string, lo, hi int) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < lo || n > hi {
		return 0, fmt.Errorf("%q is not a number from %d to %d", text, lo, hi)
	}
	return n, nil
}

// horizonYears is how far Next searches. February 29 can be up to eight years away.
const horizonYears = 9

// Next returns the first matching minute after t, in t's time zone. It returns false if there is
// none.
//
// Minutes that are skipped when the clocks go forward never match. When the clocks go back, an
// entry with restricted hours matches only the first occurrence of a repeated minute, so that a
// daily job runs once. An entry for every hour matches both occurrences.
func (c *Cron) Next(t time.Time) (time.Time, bool) {
	loc := t.Location()
	t = t.Add(time.Minute - time.Duration(t.Second())*time.Second - time.Duration(t.Nanosecond()))
	for end := t.Year() + horizonYears; t.Year() < end; {
		before := t
		switch {
		case !has(c.month, int(t.Month())):
			t = time.Date(t.Year(), t.Month()+1, 1, 0, 0, 0, 0, loc)
		case !c.onDay(t):
			t = time.Date(t.Year(), t.Month(), t.Day()+1, 0, 0, 0, 0, loc)
		case !has(c.hour, t.Hour()):
			t = t.Add(time.Hour - time.Duration(t.Minute())*time.Minute)
			if _, change := before.ZoneBounds(); change.After(before) && change.Before(t) { // clocks may change within an hour
				t = change
			}
		case !has(c.minute, t.Minute()):
			t = t.Add(time.Duration(c.toMinute(t.Minute())) * time.Minute)
		case c.hour != everyHour && isRepeatedTime(t):
			t = t.Add(time.Minute)
		default:
			return t, true
		}
		if !t.After(before) { // midnight does not exist in this zone on that day
			t = before.Add(time.Hour)
		}
	}
	return time.Time{}, false
}

const everyHour = 1<<24 - 1

// isRepeatedTime reports whether t is the second occurrence of its local time after the clocks were
// set back.
func isRepeatedTime(t time.Time) bool {
	transition, _ := t.ZoneBounds()
	if transition.IsZero() {
		return false
	}
	_, now := t.Zone()
	_, before := transition.Add(-time.Nanosecond).Zone()
	return t.Sub(transition) < time.Duration(before-now)*time.Second
}

// toMinute returns the number of minutes from m to the next matching minute, or to the end of the
// hour.
func (c *Cron) toMinute(m int) int {
	rest := c.minute >> (m + 1)
	if rest == 0 {
		return 60 - m
	}
	return 1 + bits.TrailingZeros64(rest)
}

func (c *Cron) onDay(t time.Time) bool {
	day, weekday := has(c.day, t.Day()), has(c.weekday, int(t.Weekday()))
	if c.anyDay {
		return day && weekday
	}
	return day || weekday
}

func has(set uint64, v int) bool { return set&(1<<v) != 0 }
