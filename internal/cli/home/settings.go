package home

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// sourceTimeout limits the time for evaluating a settings file.
const sourceTimeout = 10 * time.Second

// settingsFile returns the settings file that ActiveMQ's start script would read, or "" if there is
// none. Without anyHome, it skips the scripts of a home that has no activemq.xml.
func settingsFile(s Search, home, user string, anyHome bool) string {
	if runtime.GOOS == "windows" { // the files are shell scripts
		return ""
	}
	name, rc := "activemq", ".activemqrc"
	program := strings.TrimSuffix(filepath.Base(s.Program), ".sh")
	instance, isInstance := strings.CutPrefix(program, "activemq-instance-")
	if isInstance {
		name, rc = "activemq-instance-"+instance, ".activemqrc-instance-"+instance
	}
	defaults := s.Defaults
	if defaults == "" {
		defaults = "/etc/default"
	}
	files := []string{filepath.Join(defaults, name), filepath.Join(user, rc)}
	for _, script := range []string{filepath.Join(home, "bin", "env"), filepath.Join(home, "bin", "setenv")} {
		// Outside an installation, bin/env could be the system's env program.
		if !isInstance && (isFile(filepath.Join(home, "conf", Configuration)) || anyHome && isSettingsScript(script)) {
			files = append(files, script)
		}
	}
	for _, f := range files {
		if filepath.IsAbs(f) && isFile(f) {
			return f
		}
	}
	return ""
}

func isSettingsScript(path string) bool {
	if !isFile(path) {
		return false
	}
	text, err := os.ReadFile(path)
	return err == nil && bytes.IndexByte(text, 0) < 0 && bytes.Contains(text, []byte("ACTIVEMQ_"))
}

// sourceScript evaluates a settings file. It then prints the number of JVM options, the options,
// and the environment, each terminated by a NUL. The shell splits the options as it would for the
// java command.
const sourceScript = `
if [ -n "$1" ]; then . "$1" >/dev/null </dev/null; fi
export ACTIVEMQ_HOME ACTIVEMQ_BASE ACTIVEMQ_CONF ACTIVEMQ_DATA ACTIVEMQ_PIDFILE ACTIVEMQ_USER JOLOKIA_CONF
export ACTIVEMQ_OPTS ACTIVEMQ_OPTS_MEMORY ACTIVEMQ_SSL_OPTS ACTIVEMQ_ENCRYPTION_PASSWORD
eval "set -- ${ACTIVEMQ_OPTS:-$ACTIVEMQ_OPTS_MEMORY} $ACTIVEMQ_SUNJMX_START $ACTIVEMQ_SSL_OPTS $ACTIVEMQ_DEBUG_OPTS"
printf '%s\0' "$#" "$@"
exec env -0
`

// source evaluates a settings file and returns the resulting environment and JVM options. file may
// be empty.
func source(file string, environ []string) ([]string, []string, error) {
	v := variables(environ)
	if file == "" && v["ACTIVEMQ_OPTS"]+v["ACTIVEMQ_OPTS_MEMORY"]+v["ACTIVEMQ_SUNJMX_START"]+v["ACTIVEMQ_SSL_OPTS"]+v["ACTIVEMQ_DEBUG_OPTS"] == "" {
		return environ, nil, nil
	}
	origin := file
	if file == "" {
		origin = "ACTIVEMQ_OPTS"
	}
	ctx, cancel := context.WithTimeout(context.Background(), sourceTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", sourceScript, "sh", file)
	cmd.Env = environ
	cmd.WaitDelay = time.Second // do not wait for background processes that the file started
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := cmd.Run()
	if (errors.Is(err, os.ErrNotExist) || errors.Is(err, exec.ErrNotFound)) && file == "" { // a system without a shell
		return environ, strings.Fields(v["ACTIVEMQ_OPTS"] + " " + v["ACTIVEMQ_SSL_OPTS"]), nil
	}
	if ctx.Err() != nil {
		return nil, nil, fmt.Errorf("%s: the shell did not finish evaluating it within %v", origin, sourceTimeout)
	}
	words := strings.Split(strings.TrimSuffix(out.String(), "\x00"), "\x00")
	n, countErr := strconv.Atoi(words[0])
	if err != nil || countErr != nil || n >= len(words) {
		return nil, nil, fmt.Errorf("%s: the shell cannot evaluate it: %s", origin, firstLine(errs.String(), err))
	}
	return words[n+1:], words[1 : n+1], nil
}

// firstLine returns the first line of the shell's error output, or a fallback if there is no
// output.
func firstLine(stderr string, err error) string {
	line, _, _ := strings.Cut(strings.TrimSpace(stderr), "\n")
	if line == "" && err != nil {
		return err.Error()
	}
	if line == "" {
		return "the script exits the shell"
	}
	return line
}
