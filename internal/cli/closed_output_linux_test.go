package cli

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// withClosedOutput returns a command whose standard output has no reader.
func withClosedOutput(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	bin, binErr := os.Executable()
	reader, writer, pipeErr := os.Pipe()
	if err := errors.Join(binErr, pipeErr, reader.Close()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { writer.Close() })
	cmd := exec.CommandContext(t.Context(), bin, args...)
	cmd.Env, cmd.Stdout = append(os.Environ(), asBinary+"=1"), writer
	return cmd
}

func TestNodeSurvivesClosedOutput(t *testing.T) {
	data := t.TempDir()
	node := withClosedOutput(t, consoleName, "--data", data, "--stomp", "127.0.0.1:0", "--console", "off")
	node.Stderr = node.Stdout
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	awaitSocket(t, data)
	if err := errors.Join(node.Process.Signal(syscall.SIGTERM), node.Wait()); err != nil {
		t.Error(err)
	}
}

func TestCommandEndsQuietlyWithClosedOutput(t *testing.T) {
	var errs strings.Builder
	cmd := withClosedOutput(t, "version")
	cmd.Stderr = &errs
	if err := cmd.Run(); cmd.ProcessState.ExitCode() != int(exitClosedOutput) || errs.Len() > 0 {
		t.Errorf("got %v: %s", err, &errs)
	}
}
