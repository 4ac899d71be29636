package cli

import (
	"strings"
	"testing"
	"time"
)

func TestNameOfAnotherKind(t *testing.T) {
	if got, err := nameOf("queue", "topic://a"); err == nil {
		t.Errorf("a topic was accepted as the queue %q", got)
	}
}

func TestAmbiguousDestinationGetsAWarning(t *testing.T) {
	for text, want := range map[string]bool{"queue/a": true, "a,topic:b": true, "a": false, "/queue/a": false, "queue://queue/a": false} {
		for _, command := range []string{"consumer", "producer"} { // --threads 0 ends the command before it connects
			if _, errs, _ := quorate(t, command, "--destination", text, "--threads", "0"); strings.Contains(errs, "literal name") != want {
				t.Errorf("%s %s: got %q, want a warning: %v", command, text, errs, want)
			}
		}
	}
}

// TestParseTime parses times in the accepted formats. They use the local time zone, as job list
// does.
func TestParseTime(t *testing.T) {
	zone := time.FixedZone("", 3600)
	now := time.Date(2026, 12, 23, 17, 0, 0, 0, zone)
	for text, want := range map[string]string{
		"2026-12-24 18:00:00": "2026-12-24T18:00:00+01:00", "2026-12-24 18:00": "2026-12-24T18:00:00+01:00", "2026-12-24T18:00": "2026-12-24T18:00:00+01:00",
		"2026-12-24T18:00:00Z": "2026-12-24T19:00:00+01:00", "18:00": "2026-12-23T18:00:00+01:00", "16:30": "2026-12-24T16:30:00+01:00", "17:00": "2026-12-24T17:00:00+01:00",
		"90m": "2026-12-23T18:30:00+01:00", "90 min": "2026-12-23T18:30:00+01:00", "+2h": "2026-12-23T19:00:00+01:00", "1 day": "2026-12-24T17:00:00+01:00",
		"24.12.2026": "", "12/24/2026": "", "90": "", "soon": "", "": "", "25:00": "",
	} {
		got, err := parseTime(text, now)
		if want == "" && err == nil || want != "" && (err != nil || got.In(zone).Format(time.RFC3339) != want) {
			t.Errorf("%q: got %v, %v; want %s", text, got, err, want)
		}
	}
}

// TestFlagValues checks the errors for invalid flag values and arguments.
func TestFlagValues(t *testing.T) {
	for args, want := range map[string]string{
		"producer --count 1,000x":    `"1,000x" is not a whole number`,
		"producer --size 1xb":        `"1xb" is not a size`,
		"consumer --timeout 5":       `write 5s for seconds, 5ms for milliseconds`,
		"start --wait soon":          `"soon" is not a duration`,
		"producer --threads 1e3":     `"1e3" is not a whole number`,
		"explain queue topic://a":    `expected the name of a queue`,
		"queue purge topic/a":        `expected the name of a queue`,
		"job move ID:job-1 tomorrow": `2026-12-24 18:00`,
	} {
		if _, errs, code := quorate(t, strings.Fields(args)...); code == 0 || !strings.Contains(errs, want) {
			t.Errorf("%s: got %d, %s; want %q", args, code, errs, want)
		}
	}
}
