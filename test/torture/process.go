package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/quorate/quorate/internal/testkit/proc"
	"github.com/quorate/quorate/internal/testkit/rig"
	"github.com/quorate/quorate/test/torture/internal/trial"
)

// Each cluster is driven by a child process of the same binary. The child does not write to the
// terminal, and its nodes end when it dies.

// trialVariable is the environment variable that passes the options to a trial's process.
const trialVariable = "QUORATE_TRIAL"

// trialProcess runs a trial if this process was started for one. It writes each state as a JSON
// document to file descriptor 3.
func trialProcess() bool {
	options := os.Getenv(trialVariable)
	if options == "" {
		return false
	}
	os.Unsetenv(trialVariable)
	for _, binary := range []func() (string, error){proc.Binary, proc.LabBinary} { // cache the paths before the variables are unset
		_, _ = binary()
	}
	os.Unsetenv("QUORATE_BINARY") // a node would report it as an unknown variable
	os.Unsetenv("QUORATE_LAB_BINARY")
	var o trial.Options
	states := json.NewEncoder(os.NewFile(3, "states"))
	err := json.Unmarshal([]byte(options), &o)
	if err == nil {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		var last trial.State
		err = rig.Run(ctx, o.Dir, os.Stdout, func(t testing.TB) {
			trial.Run(ctx, t, o, func(s trial.State) { last = s; _ = states.Encode(s) })
		})
		last.Done = true
		if errors.Is(err, rig.ErrSkipped) {
			last.Skipped, last.Violations = err.Error(), nil
		} else if err != nil && len(last.Violations) == 0 {
			last.Violations = []string{err.Error()}
		}
		_ = states.Encode(last)
	}
	if err != nil {
		os.Exit(1)
	}
	return true
}

// start runs the process of a trial and passes its states to report until the process ends. When
// ctx ends, the trial stops early and runs its final checks.
func start(ctx context.Context, o trial.Options, report func(trial.State)) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	options, err := json.Marshal(o)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(o.Dir, 0o755); err != nil {
		return err
	}
	events, err := os.Create(filepath.Join(o.Dir, "events.log"))
	if err != nil {
		return err
	}
	defer events.Close()
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer r.Close()
	cmd := exec.CommandContext(ctx, self)
	cmd.Env = append(os.Environ(), trialVariable+"="+string(options))
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = events, events, []*os.File{w}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // only the parent gets Ctrl-C, and forwards it
	err = cmd.Start()
	w.Close()
	if err != nil {
		return err
	}
	var last trial.State
	for d := json.NewDecoder(r); ; {
		var s trial.State
		if err := d.Decode(&s); err != nil {
			break // io.EOF: the process has ended
		}
		last = s
		report(s)
	}
	if err := cmd.Wait(); !last.Done {
		return fmt.Errorf("the process of the trial died: %w: see %s", errors.Join(err, io.ErrUnexpectedEOF), events.Name())
	}
	return nil
}
