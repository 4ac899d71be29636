package zone

import (
	"testing"
	"time"
	_ "time/tzdata"
)

// offsets returns the offsets of a zone in January and July, or "" for nil.
func offsets(zone *time.Location) string {
	if zone == nil {
		return ""
	}
	in := func(month time.Month) string { return time.Date(2027, month, 15, 9, 0, 0, 0, zone).Format("-07:00") }
	return in(time.January) + " " + in(time.July)
}

func TestJava(t *testing.T) {
	for id, want := range map[string]string{
		"GMT+8": "+08:00 +08:00", "GMT+08": "+08:00 +08:00", "GMT-0330": "-03:30 -03:30", "GMT+5:45": "+05:45 +05:45", "GMT+530": "+05:30 +05:30",
		"GMT-0:30": "-00:30 -00:30", "Etc/GMT+8": "-08:00 -08:00", "PST": "-08:00 -07:00", "Europe/Berlin": "+01:00 +02:00",
		"GMT+24": "", "CST-8": "", "Europe/Nowhere": "",
	} {
		if got := offsets(Java(id)); got != want {
			t.Errorf("%s: got %q, want %q", id, got, want)
		}
	}
	for id := range javaAbbreviations {
		if Java(id) == nil {
			t.Errorf("%s is unknown", id)
		}
	}
}

func TestVariable(t *testing.T) {
	for value, want := range map[string]string{
		"CST-8": "+08:00 +08:00", "GMT+8": "+08:00 +08:00", "UTC+8": "-08:00 -08:00", "IST-5:30": "+05:30 +05:30", "<-03>3": "-03:00 -03:00", "JST": "+09:00 +09:00",
		"CET-1CEST,M3.5.0,M10.5.0/3": "+01:00 +02:00", "AEST-10AEDT,M10.1.0,M4.1.0/3": "+11:00 +10:00", ":Asia/Tokyo": "+09:00 +09:00",
		"Europe/Nowhere": "", "CET-1CEST,M13": "", "/no/such/file": "",
	} {
		if got := offsets(Variable(value)); got != want {
			t.Errorf("%s: got %q, want %q", value, got, want)
		}
	}
}
