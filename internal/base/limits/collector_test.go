package limits

import (
	"log/slog"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestCollectorLimitFollowsMemoryInUse(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	synctest.Test(t, func(t *testing.T) {
		const memory = 64 << 20
		var log strings.Builder
		stop := LimitProcess(memory, 0, slog.New(slog.NewTextHandler(&log, nil)))
		limit := func() int64 {
			runtime.GC()
			time.Sleep(2 * time.Second)
			synctest.Wait()
			return debug.SetMemoryLimit(-1)
		}
		held := make([]byte, 2*memory)
		if n := limit(); n <= 2*memory || n > 3*memory || ProcessMemory() != memory {
			t.Errorf("with %d bytes in use, the collector's limit is %d, and the reported limit is %d", len(held), n, ProcessMemory())
		}
		runtime.KeepAlive(held)
		if n := limit(); n != memory {
			t.Errorf("after the release, the collector's limit is %d, want %d", n, memory)
		}
		stop()
		if n := strings.Count(log.String(), "exceeds broker.memory"); n != 1 {
			t.Errorf("%d warnings, want 1", n)
		}
	})
}

func TestCollectorUsesTheRoomOfAContainer(t *testing.T) {
	const memory, granted = 300, 600
	for used, want := range map[int64]int64{100: memory, 300: 400, 450: 500, 480: 510} {
		if got := collectorLimit(memory, granted, used); got != want {
			t.Errorf("with %d in use, the collector's limit is %d, want %d", used, got, want)
		}
	}
}
