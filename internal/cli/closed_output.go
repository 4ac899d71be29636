package cli

import (
	"errors"
	"io/fs"
	"os"
	"os/signal"
	"syscall"
)

// exitClosedOutput is the status that a shell reports for a program that SIGPIPE has ended.
const exitClosedOutput exit = 141

// surviveClosedOutput makes a write to standard output or error fail when its reader has ended. By default, Go ends the process
// at that write, which would kill a node, or stop a command in the middle of a change. Unlike signal.Ignore, the setting
// does not pass to child processes.
func surviveClosedOutput() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }

// endWithOutput restores the default, for a client that would otherwise run on without a reader.
func endWithOutput() { signal.Reset(syscall.SIGPIPE) }

// isClosedOutput reports whether a command has failed only because the reader of standard output has ended, as head does.
func isClosedOutput(err error) bool {
	write, ok := errors.AsType[*fs.PathError](err)
	if !ok {
		return false
	}
	isOnlyError := err.Error() == write.Error()
	return isOnlyError && write.Path == os.Stdout.Name() && errors.Is(write, syscall.EPIPE)
}
