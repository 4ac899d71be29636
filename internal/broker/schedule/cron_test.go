package schedule

import (
	"testing"
	"time"
)

// ActiveMQ accepts these spellings.
func TestOtherSpellingsOfCron(t *testing.T) {
	for entry, same := range map[string]string{
		"0 6 ? * 1": "0 6 * * 1", "0 6 1 * ?": "0 6 1 * *", "?/5 ? ? ? ?": "*/5 * * * *", "*/60 */24 * * *": "0 0 * * *",
		"0-60 0-24 * * *": "* * * * *", "1,,2, * * * *": "1,2 * * * *", "*/90 * * * *": "0 * * * *",
	} {
		got, err := ParseCron(entry)
		if want, _ := ParseCron(same); err != nil || *got != *want {
			t.Errorf("%q: %+v, %v; want %q", entry, got, err, same)
		}
	}
}

func TestClocksChangeWithinAnHour(t *testing.T) {
	chatham, err := time.LoadLocation("Pacific/Chatham") // 02:45 becomes 03:45
	if err != nil {
		t.Fatal(err)
	}
	c, err := ParseCron("50 3 * * *")
	if err != nil {
		t.Fatal(err)
	}
	if got, _ := c.Next(time.Date(2026, 9, 27, 0, 0, 0, 0, chatham)); got.Day() != 27 {
		t.Errorf("the next time is %s", got)
	}
}
