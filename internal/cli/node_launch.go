package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/cli/daemon"
	"github.com/quorate/quorate/internal/config"
)

// A launch describes how a running node was started.
type launch struct {
	flags   *settings
	args    []string
	dir     string
	link    string // leads to dir, even after its removal
	name    string // the name that the program was started with
	environ []string
}

// launchOf reads the command line, the environment and the working directory of a running node from
// /proc. It refuses the node of another user.
func launchOf(pid int) (*launch, error) {
	proc := filepath.Join("/proc", strconv.Itoa(pid))
	if owner := ownerOf(proc); owner > 0 && owner != os.Geteuid() { // that user's flags and environment must not run as root
		return nil, usagef("the node runs as uid %d, but would restart as uid %d: run the command as the node's user, or set ACTIVEMQ_USER", owner, os.Geteuid())
	}
	line, err := readNULSeparated(filepath.Join(proc, "cmdline"))
	if err != nil {
		return nil, err
	}
	if len(line) < 2 || line[1] != consoleName {
		return nil, fmt.Errorf("process %d runs %q, expected quorate %s", pid, strings.Join(line, " "), consoleName)
	}
	l := &launch{name: line[0], link: filepath.Join(proc, "cwd")}
	if l.environ, err = readNULSeparated(filepath.Join(proc, "environ")); err != nil {
		return nil, err
	}
	if l.dir, err = os.Readlink(l.link); err != nil {
		return nil, err
	}
	c := &cobra.Command{}
	l.flags = settingsOf(c)
	if err := c.ParseFlags(line[2:]); err != nil {
		return nil, err
	}
	l.args = c.Flags().Args()
	return l, nil
}

// printSourcesFlag is the hidden flag that makes "quorate start" print its origin.
const printSourcesFlag = "print-sources"

// An origin has the sources of a start, including those from its installation.
type origin struct {
	config.Sources        // File is absolute
	Socket         string // empty if the sources are invalid
}

func (s *settings) printSources(out io.Writer, args []string) error {
	src, err := s.sources(args)
	if err != nil {
		return err
	}
	o := origin{Sources: src}
	if cfg, err := config.Locate(src); err == nil {
		o.File, o.Socket = cfg.File, cfg.AdminSocket
	}
	return gob.NewEncoder(out).Encode(o) // JSON would change values that are not UTF-8
}

// origin asks a child process, because the installation depends on the directory, name and environment of a process.
func (l *launch) origin(ctx context.Context) (o origin, err error) {
	var out, errs bytes.Buffer
	if err := l.startIn(ctx, l.link, &out, &errs, "--"+printSourcesFlag); err != nil {
		return o, fmt.Errorf("read the settings of the running node: %s", cmp.Or(strings.TrimSpace(errs.String()), err.Error()))
	}
	err = gob.NewDecoder(&out).Decode(&o)
	return o, err
}

// checkRestart implements node.World.CheckRestart for the launch of this process. A child process makes the check,
// because only the installed program knows whether it runs here and accepts the files.
func (l *launch) checkRestart(ctx context.Context, force bool) error {
	var out bytes.Buffer
	err := l.start(ctx, &out, "--dry-run", "--"+checkRequiredFlag, fmt.Sprintf("--%s=%t", checkDropsFlag, !force))
	if _, exited := errors.AsType[exit](err); exited && out.Len() > 0 {
		return errors.New(strings.ReplaceAll(strings.TrimSpace(out.String()), "quorate: ", ""))
	} else if err != nil {
		return fmt.Errorf("the installed program does not run: %w", err)
	}
	return nil
}

// warnOfIgnored names the settings in environ that a repetition of l does not apply, such as a new password.
func (l *launch) warnOfIgnored(warnings io.Writer, environ []string, old config.Sources) {
	for _, v := range environ {
		name, value, _ := strings.Cut(v, "=")
		prefix, key, _ := strings.Cut(name, "_")
		locates := slices.Contains([]string{"DATA", "SOCKET", "PIDFILE", "HOME", "BASE", "USER"}, key) || config.IsURLVariable(name)
		if (prefix == "QUORATE" || prefix == "ACTIVEMQ") && !locates && value != variable(l.environ, name) && value != variable(old.Environ, name) {
			fmt.Fprintf(warnings, "warning: the node keeps its previous environment: to apply %s, stop the node and start it again\n", printable(name))
		}
	}
}

// readNULSeparated reads a file of NUL-terminated strings.
func readNULSeparated(name string) ([]string, error) {
	raw, err := os.ReadFile(name)
	if err != nil || len(raw) == 0 {
		return nil, err
	}
	return strings.Split(strings.TrimSuffix(string(raw), "\x00"), "\x00"), nil
}

// start runs "quorate start" in the same way as l, with additional flags. It passes --json on, and adopts the result.
func (l *launch) start(ctx context.Context, out io.Writer, flags ...string) error {
	if !wantsJSON(ctx) {
		return l.startIn(ctx, l.dir, out, out, flags...)
	}
	var printed bytes.Buffer
	err := l.startIn(ctx, l.dir, &printed, out, append(flags, "--json")...)
	var result struct{ Error string }
	if json.Unmarshal(printed.Bytes(), &result) != nil {
		return err
	}
	if !slices.Contains(flags, "--dry-run") {
		setResult(ctx, json.RawMessage(printed.Bytes()))
	}
	if status, exited := errors.AsType[exit](err); exited {
		return printedError{result.Error, status}
	}
	return err
}

func (l *launch) startIn(ctx context.Context, dir string, out, errs io.Writer, flags ...string) error {
	bin, err := daemon.Program()
	if err != nil {
		return err
	}
	args := slices.Concat([]string{"start"}, flags, l.flags.arguments(l.args))
	cmd := exec.CommandContext(ctx, bin, args...)
	cmd.Args[0] = l.name
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, l.environ, out, errs
	err = cmd.Run()
	if ended, ok := errors.AsType[*exec.ExitError](err); ok && ended.Exited() {
		return exit(ended.ExitCode())
	}
	return err
}
