package limits

import (
	"slices"
	"testing"
)

func TestSharesFitIntoTheMemory(t *testing.T) {
	for memory := int64(64 << 20); memory <= 1<<40; memory += memory / 16 {
		var sum int64
		for _, s := range Buffers {
			sum += s.Of(memory)
		}
		if sum > memory {
			t.Errorf("the buffers take %d of %d bytes", sum, memory)
		}
		for _, s := range slices.Concat(Reserves, Sizes) {
			if n := s.Of(memory); n <= 0 || n > memory*3/4 && s != ConversionMemory {
				t.Errorf("%s: %d of %d bytes", s.Use, n, memory)
			}
		}
	}
}

// The manual has the same table.
func TestDefaultsFitIntoAContainer(t *testing.T) {
	for _, c := range []struct{ granted, memory, clients, frame int64 }{{256, 128, 71, 8}, {512, 256, 140, 16}, {768, 512, 256, 57}, {1024, 682, 426, 100}} {
		memory := DefaultMemory(c.granted << 20)
		if frame := LargestFrame(memory, c.granted<<20); memory>>20 != c.memory || frame != c.frame<<20 {
			t.Errorf("%d MiB give broker.memory %d MiB, and messages of %d bytes", c.granted, memory>>20, frame)
		}
		if n := ClientMemory(memory, c.granted<<20) >> 20; n != c.clients {
			t.Errorf("%d MiB give %d MiB for clients, want %d", c.granted, n, c.clients)
		}
	}
	if n := LargestFrame(BaseMemory, 0); n != 100<<20 {
		t.Errorf("a node with default settings accepts messages of %d bytes", n)
	}
}

func TestConfiguredQuotaCanBeReachedOnASmallNode(t *testing.T) {
	const memory = 64 << 20
	q := Quotas{Destinations: 100_000}
	if n := (memory + q.ExtraMemory(memory, 0)) / 4 * 3; n < 100_000*QueueBytes {
		t.Errorf("%d bytes are too few for the queues", n)
	}
}

func TestGrowingBuffersWasteLittle(t *testing.T) {
	for _, total := range []int{16<<10 + 1, 100_000, 1 << 20, 1<<20 + 100} {
		garbage := 0
		for have := 16 << 10; have < total; {
			next := NextBuffer(have, total)
			if next <= have || next > BufferGrowth*have || next > total {
				t.Fatalf("a buffer for %d bytes grows from %d to %d", total, have, next)
			}
			garbage, have = garbage+have, next
		}
		if garbage > 16<<10+total/3+8 {
			t.Errorf("a frame of %d bytes leaves %d bytes of smaller buffers", total, garbage)
		}
	}
}
