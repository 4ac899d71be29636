package proc

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// waitStopped waits until every thread of a process has stopped. On a busy machine, threads can
// keep running for a significant time after SIGSTOP is sent.
func waitStopped(pid int) error {
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
		if err != nil {
			return err
		}
		runs := false
		for _, thread := range threads {
			b, _ := os.ReadFile(thread) // the thread may have exited
			_, state, _ := bytes.Cut(b, []byte(") "))
			runs = runs || len(state) > 0 && !bytes.ContainsRune([]byte("TtZX"), rune(state[0]))
		}
		if !runs {
			return nil
		}
	}
	return fmt.Errorf("process %d did not stop within 10 seconds", pid)
}
