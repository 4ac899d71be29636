package config

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// parseBytes parses a size in ActiveMQ's notation: "64 mb", "1gb", "0.5 gb", "104857600". Units are
// powers of 1024.
func parseBytes(text string) (int64, error) {
	number, unit := splitUnit(text)
	if len(unit) > 2 {
		unit = strings.TrimSuffix(unit, "s") // plural, as in "megabytes"
	}
	shift, ok := map[string]uint{
		"": 0, "b": 0, "byte": 0, "k": 10, "kb": 10, "kib": 10, "kbyte": 10, "kilobyte": 10, "m": 20, "mb": 20, "mib": 20, "mbyte": 20, "megabyte": 20,
		"g": 30, "gb": 30, "gib": 30, "gbyte": 30, "gigabyte": 30, "t": 40, "tb": 40, "tib": 40, "tbyte": 40, "terabyte": 40,
	}[unit]
	if whole := ungroup(number, " ,_'"); ok && unit != "" && whole != number && strings.Count(number, ",") == 1 && !strings.Contains(number, " ") {
		return 0, fmt.Errorf("%q is ambiguous: write either %s %s or %s %s", text, whole, unit, strings.Replace(number, ",", ".", 1), unit)
	} else if n, err := strconv.ParseInt(whole, 10, 64); err == nil && ok && n >= 0 {
		if n > math.MaxInt64>>shift {
			return 0, fmt.Errorf("%q is too large", text)
		}
		return n << shift, nil
	}
	f, err := strconv.ParseFloat(strings.Replace(number, ",", ".", 1), 64)
	if err != nil || !ok || shift == 0 || !(f >= 0) || strings.Trim(number, "0123456789,.") != "" {
		return 0, fmt.Errorf("%q is not a size: expected a number and b, kb, mb, gb or tb, such as %q", text, "64 mb")
	}
	if f *= float64(int64(1) << shift); f >= math.MaxInt64 {
		return 0, fmt.Errorf("%q is too large", text)
	}
	return int64(f), nil
}

// ungroup removes the thousands separators from a number such as "1 000" or "1,000". It returns any
// other text unchanged.
func ungroup(number, separators string) string {
	groups := strings.FieldsFunc(number, func(r rune) bool { return strings.ContainsRune(separators, r) || unicode.IsSpace(r) })
	if len(strings.Join(groups, " ")) != utf8.RuneCountInString(number) { // a stray separator, as in "5'"
		return number
	}
	for i, g := range groups {
		if strings.Trim(g, "0123456789") != "" || len(g) > 3 || i > 0 && len(g) != 3 {
			return number
		}
	}
	return strings.Join(groups, "")
}

// FormatBytes formats a size in the notation of a configuration file, using the largest unit that
// divides it: "64 mb".
func FormatBytes(n int64) string {
	for _, u := range []struct {
		name  string
		shift uint
	}{{"tb", 40}, {"gb", 30}, {"mb", 20}, {"kb", 10}} {
		if n >= 1<<u.shift && n&(1<<u.shift-1) == 0 {
			return fmt.Sprintf("%d %s", n>>u.shift, u.name)
		}
	}
	return strconv.FormatInt(n, 10)
}

// durationUnits maps unit words to their short forms.
var durationUnits = map[string]string{
	"msec": "ms", "msecs": "ms", "milli": "ms", "millis": "ms", "millisecond": "ms", "milliseconds": "ms",
	"sec": "s", "secs": "s", "second": "s", "seconds": "s", "min": "m", "mins": "m", "minute": "m", "minutes": "m",
	"hr": "h", "hrs": "h", "hour": "h", "hours": "h", "d": "d", "day": "d", "days": "d", "w": "w", "week": "w", "weeks": "w",
}

// These forms are refused, because reading them as minutes or as a fraction would expire messages too early.
var (
	isoMonths = regexp.MustCompile(`^p[^t]*m`)
	thousands = regexp.MustCompile(`[1-9]\d*,\d{3}\D`)
)

// parseDuration parses "2s", "500 ms", "1h30m", "5 min", "1 day", ISO 8601's "PT30S", or a number
// of milliseconds, which most ActiveMQ attributes use.
func parseDuration(text string) (time.Duration, error) {
	t := strings.ToLower(strings.TrimSpace(text))
	if n, err := strconv.ParseInt(ungroup(t, " ,_'"), 10, 64); err == nil {
		if n < 0 || n > int64(math.MaxInt64/time.Millisecond) {
			return 0, fmt.Errorf("%q milliseconds are out of range", text)
		}
		return time.Duration(n) * time.Millisecond, nil
	}
	if iso, ok := strings.CutPrefix(t, "p"); ok && !isoMonths.MatchString(t) {
		t = strings.Replace(iso, "t", "", 1)
	}
	d, ok := sumDuration(strings.Join(strings.Fields(t), ""))
	if !ok || d < 0 || thousands.MatchString(t) {
		return 0, fmt.Errorf("%q is not a duration: expected a number and ms, s, m, h or d, such as %q, or milliseconds", text, "2s")
	}
	return d, nil
}

// sumDuration parses a sequence such as "1h30m". Units may be whole words.
func sumDuration(t string) (sum time.Duration, ok bool) {
	if t == "" {
		return 0, false
	}
	for t != "" {
		end := strings.IndexFunc(t, unicode.IsLetter)
		if end <= 0 {
			return 0, false
		}
		number, rest := strings.Replace(t[:end], ",", ".", 1), t[end:]
		end = strings.IndexFunc(rest, func(r rune) bool { return !unicode.IsLetter(r) })
		if end < 0 {
			end = len(rest)
		}
		unit, times := rest[:end], time.Duration(1)
		if word, known := durationUnits[unit]; known {
			unit = word
		}
		switch unit {
		case "d":
			unit, times = "h", 24
		case "w":
			unit, times = "h", 7*24
		}
		d, err := time.ParseDuration(number + unit)
		if err != nil || d < 0 || d > (math.MaxInt64-sum)/times {
			return 0, false
		}
		sum, t = sum+d*times, rest[end:]
	}
	return sum, true
}

// formatDuration formats d without trailing zero units: 1h, not 1h0m0s.
func formatDuration(d time.Duration) string {
	if d == 0 {
		return "0"
	}
	text := d.String()
	for _, zero := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(text, zero) {
			text = text[:len(text)-2]
		}
	}
	return text
}

// parseBool parses a boolean, ignoring case, as Spring does.
func parseBool(text string) (bool, error) {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "true", "yes", "on", "1":
		return true, nil
	case "false", "no", "off", "0":
		return false, nil
	}
	return false, fmt.Errorf("%q is neither true nor false", text)
}

// parseInt reads a whole number between lo and hi.
func parseInt(text string, lo, hi int) (int, error) {
	n, err := strconv.Atoi(ungroup(strings.TrimSpace(text), " ,_'"))
	if err != nil || n < lo || n > hi {
		return 0, fmt.Errorf("%q is not a whole number from %d to %d", text, lo, hi)
	}
	return n, nil
}

// parseList splits text at commas, trims spaces and drops empty items.
func parseList(text string) []string {
	var out []string
	for _, s := range strings.Split(text, ",") {
		if s = strings.TrimSpace(s); s != "" {
			out = append(out, s)
		}
	}
	return out
}

// splitUnit cuts "64 mb" into "64" and "mb".
func splitUnit(text string) (number, unit string) {
	text = strings.ToLower(strings.TrimSpace(text))
	i := strings.IndexFunc(text, unicode.IsLetter)
	if i < 0 {
		return text, ""
	}
	return strings.TrimSpace(text[:i]), strings.TrimSpace(text[i:])
}

// ParseBytes parses a size in the notation of a configuration file and returns it in bytes.
func ParseBytes(text string) (int64, error) { return parseBytes(text) }

// ParseDuration parses a duration in the notation of a configuration file.
func ParseDuration(text string) (time.Duration, error) { return parseDuration(text) }

// ParseNumber parses an integer in the notation of a configuration file.
func ParseNumber(text string) (int, error) { return parseInt(text, math.MinInt, math.MaxInt) }
