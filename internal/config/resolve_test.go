package config

import (
	"fmt"
	"testing"
)

// On a small disk the default log sizes shrink to leave space for messages. Configured sizes do
// not.
func TestLogOnASmallDisk(t *testing.T) {
	for _, c := range []struct {
		disk                     int64
		flags                    map[string]string
		log, segment, generation int64
	}{
		{disk: 100 * gib, log: 256 * mib, segment: 64 * mib, generation: 48 * mib},
		{disk: gib, log: 64 * mib, segment: 16 * mib, generation: 16 * mib},
		{disk: 100 * mib, log: 100 * mib / 16, segment: 100 * mib / 64, generation: 100 * mib / 64},
		{disk: gib, flags: map[string]string{"log-limit": "128mb"}, log: 128 * mib, segment: 16 * mib, generation: 16 * mib},
	} {
		t.Run(fmt.Sprint(c.disk, c.flags), func(t *testing.T) {
			l := &loader{src: Sources{Flags: c.flags}, report: &Report{}}
			l.target.cfg = &Config{}
			setDefaults(&l.target, "")
			if err := l.flags(); err != nil {
				t.Fatal(err)
			}
			l.logSizes(c.disk)
			if s := l.target.cfg.Store; s.LogLimit != c.log || s.SegmentSize != c.segment || s.GenerationSize != c.generation {
				t.Errorf("%d, %d, %d", s.LogLimit, s.SegmentSize, s.GenerationSize)
			}
		})
	}
}
