package proc

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// stopped waits until every thread of a process has stopped. The kernel takes its
// time on a busy machine, and a thread that still runs can do a lot.
func waitStopped(pid int) error {
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
		if err != nil {
			return err
		}
		runs := false
		for _, thread := range threads {
			b, _ := os.ReadFile(thread) // it may have ended
			_, state, _ := bytes.Cut(b, []byte(") "))
			runs = runs || len(state) > 0 && !bytes.ContainsRune([]byte("TtZX"), rune(state[0]))
		}
		if !runs {
			return nil
		}
	}
	return fmt.Errorf("process %d does not stop", pid)
}
