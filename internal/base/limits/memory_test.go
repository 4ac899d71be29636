package limits

import "testing"

func TestSharesFitIntoTheMemory(t *testing.T) {
	for memory := int64(64 << 20); memory <= 1<<40; memory += memory / 16 {
		var sum int64
		for _, s := range Buffers {
			sum += s.Of(memory)
		}
		if sum > memory {
			t.Errorf("the buffers take %d of %d bytes", sum, memory)
		}
		for _, s := range Ceilings {
			if n := s.Of(memory); n <= 0 || n > memory*3/4 && s != ConversionMemory {
				t.Errorf("%s: %d of %d bytes", s.Use, n, memory)
			}
		}
	}
}

func TestConfiguredQuotaCanBeReachedOnASmallNode(t *testing.T) {
	if q := (Quotas{Destinations: 100_000}).WithDefaults(64 << 20); q.ObjectBytes < 100_000*QueueBytes {
		t.Errorf("%d bytes are too few for the queues", q.ObjectBytes)
	}
}
