package proc

import "testing"

// TestStopDuringStartup stops a process that has no signal handler. Stop accepts this only before the
// node has opened its store.
func TestStopDuringStartup(t *testing.T) {
	for line, wantError := range map[string]bool{"Loading": false, "Using Persistence Adapter": true} {
		n := &Node{Name: "n1", Dir: t.TempDir(), Binary: "sh", Args: []string{"-c", "echo " + line + "; exec tail -f /dev/null"}}
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		if _, err := n.Log.Wait(t.Context(), 0, line); err != nil {
			t.Fatal(err)
		}
		if err := n.Stop(t.Context()); (err != nil) != wantError {
			t.Errorf("Stop after the log line %q returned %v", line, err)
		}
	}
}
