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

	"github.com/quorate/quorate/internal/base/logging"
	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/config"
)

// LogFiles is the set of open files that this process logs to, including its redirected standard
// output. An external log rotation tool renames the files and then sends SIGHUP.
type LogFiles map[int]string // file name by descriptor

// OpenLog returns the logger of a node and a function that closes it. asActiveMQ means that the
// program was called activemq. The logger then writes to OutputFile as well as to standard output,
// as ActiveMQ's console task does.
//
// OpenLog sets level to the configured level. The logger follows later changes of level.
func OpenLog(cfg *config.Config, asActiveMQ bool, level *slog.LevelVar) (*slog.Logger, func() error, error) {
	if err := level.UnmarshalText([]byte(cfg.Log.Level)); err != nil {
		return nil, nil, err
	}
	name := cfg.Log.File
	both := asActiveMQ && name == "" && !isStdout(OutputFile(cfg))
	if both {
		name = OutputFile(cfg)
	}
	if name == "" {
		return slog.New(logging.New(os.Stdout, cfg.Log.Format, level)), func() error { return nil }, nil
	}
	f, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
	if err != nil {
		return nil, nil, err
	}
	var out io.Writer = f
	if both {
		out = everyWriter{f, os.Stdout}
	}
	return slog.New(logging.New(out, cfg.Log.Format, level)), f.Close, nil
}

// An everyWriter writes to all its writers, even if one fails. With io.MultiWriter, a closed output would end the log file.
type everyWriter []io.Writer

// Write implements io.Writer.
func (all everyWriter) Write(p []byte) (int, error) {
	var errs []error
	for _, w := range all {
		_, err := w.Write(p)
		errs = append(errs, err)
	}
	return len(p), errors.Join(errs...)
}

// isStdout reports whether standard output is redirected to the named file, as it is for a node in
// the background.
func isStdout(name string) bool {
	named, errNamed := os.Stat(name)
	out, err := os.Stdout.Stat()
	return errNamed == nil && err == nil && os.SameFile(named, out)
}

// FindLogFiles returns those of the named files that this process has open. It returns none if the
// process has a terminal, because SIGHUP then means that the terminal was closed.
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

// Limits for the default log file. ActiveMQ rotates its log itself, so existing installations have no
// external rotation for it.
const (
	MaxLogSize = 10 << 20 // bytes per file
	maxOldLogs = 5        // rotated files that are kept
)

// Rotate adds ".1" to the name of each file that is larger than maxSize, shifts the older files, and reopens
// the log. It rotates only the node's OutputFile, whose name is output, and files named activemq.log.
func (l LogFiles) Rotate(output string, maxSize int64) error {
	var errs []error
	for _, name := range slices.Compact(slices.Sorted(maps.Values(l))) {
		info, err := os.Stat(name)
		if name != output && filepath.Base(name) != activemqLog || err != nil || info.Size() <= maxSize {
			continue
		}
		errs = append(errs, logging.Rotate(name, maxOldLogs, logging.ContinueOnError), l.Reopen())
	}
	return errors.Join(errs...)
}

// Reopen opens each file again by its name, and redirects the existing descriptor to it.
func (l LogFiles) Reopen() error {
	var errs []error
	for fd, name := range l {
		f, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
		if err == nil {
			err = errors.Join(platform.Redirect(fd, f), f.Close())
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("reopen the log file: %w", err))
		}
	}
	return errors.Join(errs...)
}

// OutputFile returns the file that receives the output of a node in the background. It is
// activemq.log if the node has a configuration file, unless the data directory already has a
// quorate.log. Otherwise it is quorate.log.
func OutputFile(cfg *config.Config) string {
	own := filepath.Join(cfg.DataDir, "quorate.log")
	existing, err := filepath.Glob(own + "*")
	if cfg.File == "" || err == nil && len(existing) > 0 {
		return own
	}
	return filepath.Join(cfg.DataDir, activemqLog)
}

const activemqLog = "activemq.log"
