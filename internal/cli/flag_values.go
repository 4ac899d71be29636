package cli

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/quorate/quorate/internal/config"
)

// Flag values use the same syntax as values in a configuration file: 1,000, 1 kb, 5 min.

// number is a flag value for an integer.
type number int

func (n *number) String() string { return strconv.Itoa(int(*n)) }
func (n *number) Type() string   { return "int" }
func (n *number) Set(s string) error {
	v, err := config.ParseNumber(s)
	*n = number(v)
	return err
}

// bytesize is a flag value for a size in bytes.
type bytesize int

func (b *bytesize) String() string { return strconv.Itoa(int(*b)) }
func (b *bytesize) Type() string   { return "size" }
func (b *bytesize) Set(s string) error {
	v, err := config.ParseBytes(s)
	*b = bytesize(v)
	return err
}

// period is a flag value for a duration. It requires a unit, because a bare number could mean
// seconds or milliseconds.
type period time.Duration

func (p *period) String() string { return time.Duration(*p).String() }
func (p *period) Type() string   { return "duration" }
func (p *period) Set(s string) error {
	if _, err := strconv.ParseFloat(strings.TrimSpace(s), 64); err == nil && strings.Trim(s, "0 ") != "" {
		return fmt.Errorf("%q has no unit: write %[1]ss for seconds, %[1]sms for milliseconds", s)
	}
	d, err := config.ParseDuration(s)
	*p = period(d)
	return err
}

func numberVar(f *pflag.FlagSet, p *int, name string, value int, usage string) {
	*p = value
	f.Var((*number)(p), name, usage)
}

func bytesVar(f *pflag.FlagSet, p *int, name string, value int, usage string) {
	*p = value
	f.Var((*bytesize)(p), name, usage)
}

func periodVar(f *pflag.FlagSet, p *time.Duration, name string, value time.Duration, usage string) {
	*p = value
	f.Var((*period)(p), name, usage)
}

// timeLayouts are the accepted formats of a local time, with or without a date. job list prints the
// first format.
var timeLayouts = []string{time.DateTime, "2006-01-02 15:04", "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly, time.TimeOnly, "15:04"}

// namedDays are the words for the beginning of a day, with their distance from today.
var namedDays = map[string]int{"yesterday": -1, "today": 0}

// parseTime parses a time, or a duration from now. A time without a date means its next occurrence.
func parseTime(text string, now time.Time) (time.Time, error) { return parseMoment(text, now, 1) }

// parsePast parses a time, or a duration before now. A time without a date means its latest occurrence.
func parsePast(text string, now time.Time) (time.Time, error) { return parseMoment(text, now, -1) }

// parseMoment resolves a relative time in a direction, which is 1 for the future and -1 for the past.
func parseMoment(text string, now time.Time, direction int) (time.Time, error) {
	text = strings.TrimSpace(text)
	if at, err := time.Parse(time.RFC3339, text); err == nil {
		return at, nil
	}
	if days, named := namedDays[text]; named {
		return time.Date(now.Year(), now.Month(), now.Day()+days, 0, 0, 0, 0, now.Location()), nil
	}
	if text == "now" {
		return now, nil
	}
	for _, form := range timeLayouts {
		at, err := time.ParseInLocation(form, text, now.Location())
		if err != nil {
			continue
		}
		if at.Year() == 0 {
			at = time.Date(now.Year(), now.Month(), now.Day(), at.Hour(), at.Minute(), at.Second(), at.Nanosecond(), now.Location())
			if at.After(now) != (direction > 0) {
				at = at.AddDate(0, 0, direction)
			}
		}
		return at, nil
	}
	sign := "+"
	if direction < 0 {
		sign = "-"
	}
	var d period
	if err := d.Set(strings.TrimPrefix(text, sign)); err != nil {
		return time.Time{}, errors.New(strconv.Quote(text) + " is neither a time like 2026-12-24 18:00, 18:00 or 2026-12-24T18:00:00Z, nor a duration like 90m")
	}
	return now.Add(time.Duration(direction) * time.Duration(d)), nil
}
