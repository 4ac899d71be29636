package schedule

import "testing"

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
