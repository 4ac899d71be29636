package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/home"
	"github.com/quorate/quorate/internal/daemon"
	"github.com/quorate/quorate/internal/liveness"
)

// A launch describes how a running node was started.
type launch struct {
	flags   *settings
	args    []string
	dir     string
	name    string // the name that the program was started with
	environ []string
	src     config.Sources // includes the settings file of its installation
	config  string         // the activemq.xml of that installation, or ""
}

// launchOf reads the command line, the environment and the working directory of a running node from
// /proc. It refuses the node of another user.
func launchOf(pid int) (*launch, error) {
	if owner := ownerOf(filepath.Join("/proc", strconv.Itoa(pid))); owner > 0 && owner != os.Geteuid() { // that user's flags and environment must not run as root
		return nil, usagef("the node runs as uid %d, but would restart as uid %d: run the command as the node's user, or set ACTIVEMQ_USER", owner, os.Geteuid())
	}
	return readLaunch(pid)
}

func readLaunch(pid int) (*launch, error) {
	proc := filepath.Join("/proc", strconv.Itoa(pid))
	line, err := readNULSeparated(filepath.Join(proc, "cmdline"))
	if err != nil {
		return nil, err
	}
	if len(line) < 2 || line[1] != consoleName {
		return nil, fmt.Errorf("process %d runs %q, expected quorate %s", pid, strings.Join(line, " "), consoleName)
	}
	l := &launch{name: line[0]}
	if l.environ, err = readNULSeparated(filepath.Join(proc, "environ")); err != nil {
		return nil, err
	}
	if l.dir, err = os.Readlink(filepath.Join(proc, "cwd")); err != nil {
		return nil, err
	}
	c := &cobra.Command{}
	l.flags = settingsOf(c)
	if err := c.ParseFlags(line[2:]); err != nil {
		return nil, err
	}
	l.args = c.Flags().Args()
	search := home.Search{Program: l.name, Environ: l.environ, Defaults: defaultsDir}
	if ownerOf(proc) != os.Geteuid() { // the search runs a shell, whose input another user must not choose
		search.Program, search.Environ = os.Args[0], os.Environ()
	} else if strings.Contains(l.name, "/") {
		search.Program = l.path(l.name)
	}
	l.readSources(search)
	return l, nil
}

// path resolves a file name against the working directory of the node.
func (l *launch) path(name string) string {
	if name == "" || filepath.IsAbs(name) || isSameFile(l.dir, ".") {
		return name
	}
	return filepath.Join(l.dir, name)
}

// readSources sets l.src and l.config. A node reads its settings file after its start, so /proc lacks those variables.
func (l *launch) readSources(search home.Search) {
	file := l.path(config.FilePath(cmp.Or(l.flags.file, cmp.Or(l.args...), variable(l.environ, config.FileVariable))))
	options := strings.Fields(variable(l.environ, "ACTIVEMQ_OPTS") + " " + variable(l.environ, "ACTIVEMQ_SSL_OPTS"))
	l.src = config.Sources{File: file, Flags: l.flags.changed(), Environ: l.environ, Options: options}
	h, err := home.Find(search)
	if err != nil || h.Config == "" {
		return
	}
	if isSameFile(h.Config, file) || file == "" && !configuredByFlags(&l.src) || strings.HasPrefix(filepath.Base(l.name), "activemq") {
		settings := slices.DeleteFunc(h.Environ, func(v string) bool { // another file has its own directories
			name, _, _ := strings.Cut(v, "=")
			return slices.Contains([]string{"ACTIVEMQ_HOME", "ACTIVEMQ_BASE", "ACTIVEMQ_CONF", "ACTIVEMQ_DATA"}, name)
		})
		l.config, l.src.Environ, l.src.Options = h.Config, slices.Concat(l.environ, settings), append(options, h.Options...)
	}
}

// complete adds the flags and variables of l to src, whose new values take precedence, except for the socket.
func (l *launch) complete(src config.Sources) config.Sources {
	environ := slices.Concat(src.Environ, l.src.Environ)
	for _, v := range src.Environ {
		if _, value, _ := strings.Cut(v, "="); value != "" {
			environ = append(environ, v)
		}
	}
	delete(src.Flags, "socket")
	for _, k := range config.Keys() {
		old := variable(l.src.Environ, k.Env)
		value := cmp.Or(l.src.Flags[k.Flag], old)
		if k.Type == "path" {
			value = l.path(value)
		}
		if k.Flag == "socket" || value != "" && variable(environ, k.Env) == old {
			environ = append(environ, k.Env+"="+value)
		}
	}
	define := map[string]string{}
	for _, d := range l.flags.define {
		name, value, _ := strings.Cut(d, "=")
		define[name] = value
	}
	maps.Copy(define, src.Define)
	src.Environ, src.Define, src.Options = environ, define, slices.Concat(l.src.Options, src.Options)
	return src
}

// warnOfIgnored names the settings in environ that a repetition of l does not apply, such as a new password.
func (l *launch) warnOfIgnored(warnings io.Writer, environ []string) {
	for _, v := range environ {
		name, value, _ := strings.Cut(v, "=")
		prefix, key, _ := strings.Cut(name, "_")
		locates := slices.Contains([]string{"DATA", "SOCKET", "PIDFILE", "HOME", "BASE", "USER"}, key)
		if (prefix == "QUORATE" || prefix == "ACTIVEMQ") && !locates && value != variable(l.environ, name) && value != variable(l.src.Environ, name) {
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

// start runs "quorate start" in the same way as l, with additional flags.
func (l *launch) start(ctx context.Context, out io.Writer, flags ...string) error {
	bin, err := daemon.Executable()
	if err != nil {
		return err
	}
	args := slices.Concat([]string{"start"}, flags, l.flags.arguments(l.args))
	cmd := exec.CommandContext(ctx, bin, args...)
	cmd.Args[0] = l.name
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = l.dir, l.environ, out, out
	err = cmd.Run()
	var ended *exec.ExitError
	if errors.As(err, &ended) && ended.Exited() {
		return exit(ended.ExitCode())
	}
	return err
}

// foundFile returns the configuration file that the node has found by itself, or "".
func (l *launch) foundFile(ctx context.Context, socket string) string {
	ctx, cancel := context.WithTimeout(ctx, liveness.Timeout(5*time.Second))
	defer cancel()
	var diff console.ConfigDiff
	if console.NewClient(socket).Ask(ctx, "GET", "/api/v1/configuration/diff", nil, &diff) != nil {
		return l.config
	}
	return diff.File
}
