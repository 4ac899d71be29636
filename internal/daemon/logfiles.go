package daemon

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/logrotate"
	"github.com/quorate/quorate/internal/platform"
	"github.com/quorate/quorate/logline"
)

// logFiles are the files that this process logs to, its output included. A program that
// rotates logs renames them and then sends SIGHUP.
type LogFiles map[int]string // name by descriptor

// openLog opens the log of a node. ActiveMQ's console task writes to its file as well as to
// the terminal, and so does this program under that name.
func OpenLog(cfg *config.Config, asActiveMQ bool) (*slog.Logger, func() error, error) {
	name := OutputFile(cfg)
	if !asActiveMQ || cfg.Log.File != "" || isStdout(name) {
		return logline.Open(cfg.Log.Format, cfg.Log.Level, cfg.Log.File)
	}
	var level slog.Level
	if err := level.UnmarshalText([]byte(cfg.Log.Level)); err != nil {
		return nil, nil, err
	}
	f, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
	if err != nil {
		return nil, nil, err
	}
	return slog.New(logline.New(io.MultiWriter(os.Stdout, f), cfg.Log.Format, level)), f.Close, nil
}

// isOutput reports whether the standard output goes to a file, as that of a node in the
// background does.
func isStdout(name string) bool {
	named, errNamed := os.Stat(name)
	out, err := os.Stdout.Stat()
	return errNamed == nil && err == nil && os.SameFile(named, out)
}

// findLogFiles returns those of names that this process has open. It returns none for a
// process of a terminal, which sends SIGHUP when it is closed.
func FindLogFiles(names ...string) LogFiles {
	if tty, err := os.Open("/dev/tty"); err == nil {
		tty.Close()
		return nil
	}
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return nil
	}
	files := LogFiles{}
	for _, e := range open {
		fd, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		for _, name := range names {
			opened, err := os.Stat("/proc/self/fd/" + e.Name())
			named, errNamed := os.Stat(name)
			if err == nil && errNamed == nil && os.SameFile(opened, named) {
				files[fd] = name
			}
		}
	}
	return files
}

// How much of ActiveMQ's log is kept: its own configuration rolls the file, so nobody has
// told another program to.
const (
	MaxLogSize = 10 << 20 // bytes of a file
	maxOldLogs = 5        // files besides the present one
)

// roll puts a log of ActiveMQ's name aside that is long, as activemq.log.1 and so on.
func (l LogFiles) Rotate(maxSize int64) error {
	var errs []error
	for _, name := range slices.Compact(slices.Sorted(maps.Values(l))) {
		info, err := os.Stat(name)
		if filepath.Base(name) != activemqLog || err != nil || info.Size() <= maxSize {
			continue
		}
		errs = append(errs, logrotate.Rotate(name, maxOldLogs, logrotate.ContinueOnError), l.Reopen())
	}
	return errors.Join(errs...)
}

// reopen opens each file by its name again, in the place of the open one.
func (l LogFiles) Reopen() error {
	var errs []error
	for fd, name := range l {
		f, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
		if err == nil {
			err = errors.Join(platform.Redirect(fd, f), f.Close())
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("open the log again: %w", err))
		}
	}
	return errors.Join(errs...)
}

// outputFile takes what a node in the background writes. It has ActiveMQ's name where the
// node has ActiveMQ's file, unless an earlier version has begun another one.
func OutputFile(cfg *config.Config) string {
	own := filepath.Join(cfg.DataDir, "quorate.log")
	existing, err := filepath.Glob(own + "*")
	if cfg.File == "" || err == nil && len(existing) > 0 {
		return own
	}
	return filepath.Join(cfg.DataDir, activemqLog)
}

const activemqLog = "activemq.log"
