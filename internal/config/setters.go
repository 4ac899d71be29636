package config

import (
	"fmt"
	"strings"
	"time"
)

// setHeartBeat parses a value such as "10000,10000": the interval that the broker expects and the
// interval at which it sends.
func setHeartBeat(t *target, s string) (string, error) {
	a, b, ok := strings.Cut(s, ",")
	in, errIn := parseInt(a, 0, 1<<30)
	out, errOut := parseInt(b, 0, 1<<30)
	if !ok || errIn != nil || errOut != nil {
		return "", fmt.Errorf("%q is not a heart-beat: expected two numbers of milliseconds, such as %q", s, "10000,10000")
	}
	t.conn.HeartBeat = [2]int{in, out}
	return "", nil
}

func setNoSpaceWait(t *target, s string) (string, error) {
	d, err := parseDuration(s)
	if err != nil {
		return "", err
	}
	if d > 24*time.Hour {
		return "", fmt.Errorf("%q is out of range: expected up to 24h", s)
	}
	t.cfg.Usage.FailIfNoSpaceWait = d
	return "", nil
}

// percents holds the limits that are set as percentages, or 0. They are converted to bytes after
// all sources are read.
type percents struct{ memory, store, temp int }

func parsePercent(s string) (int, error) {
	return parseInt(strings.TrimSuffix(strings.TrimSpace(s), "%"), 1, 100)
}

func setMemoryPercent(t *target, s string) (string, error) {
	n, err := parsePercent(s)
	if err != nil {
		return "", err
	}
	t.percents.memory = n
	return fmt.Sprintf("%d percent of broker.memory, and at most a quarter of it", n), nil
}

func setStorePercent(t *target, s string) (note string, err error) {
	t.percents.store, err = parsePercent(s)
	return "", err
}

func setTempPercent(t *target, s string) (note string, err error) {
	t.percents.temp, err = parsePercent(s)
	return "", err
}
