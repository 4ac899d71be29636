package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/cli/daemon"
	"github.com/quorate/quorate/internal/cli/home"
	"github.com/quorate/quorate/internal/config"
)

// defaultsDir is the directory of the system-wide settings. Empty means /etc/default. Tests set it
// to a path that does not exist.
var defaultsDir string

// An installation describes the configuration that was found by searching the same locations as
// ActiveMQ's start script.
type installation struct {
	settings string // the settings file that changed environment variables, or ""
	unread   string // an activemq.xml that exists but is not used, and the reason

	hidden *config.Sources // the installation's node, if address flags select another one without naming its data directory
}

// applyInstallation completes src with the settings of the installation that contains this program.
// If src names no file, the installation's conf/activemq.xml is used. A process of root becomes
// the user in ACTIVEMQ_USER.
func applyInstallation(src *config.Sources) (*installation, error) {
	h, err := home.Find(home.Search{Program: os.Args[0], Environ: src.Environ, Defaults: defaultsDir})
	if err != nil && !errors.Is(err, home.ErrNoConfiguration) {
		return nil, err
	}
	src.LookupHost = lookupHost
	given := *src
	in, err := completeSources(src, h, err)
	if err == nil {
		err = checkNoStoreElsewhere(src, otherSources(given, *src, h))
	}
	if !locatesNode(err) {
		return nil, err
	}
	name := variable(src.Environ, "ACTIVEMQ_USER")
	if asActiveMQ() { // ActiveMQ's script always reads the settings file
		name = h.User
	}
	return in, cmp.Or(switchUser(name), err)
}

// completeSources selects the configuration file and its environment. missing is the error for an
// installation that is named, but has no activemq.xml.
func completeSources(src *config.Sources, h *home.Home, missing error) (*installation, error) {
	in := &installation{}
	if src.File != "" {
		if err := in.completeNamed(src, h); err != nil {
			return nil, err
		}
		return in, useService(src)
	}
	src.Options = h.Options
	switch {
	case configuredByFlags(src) && !asActiveMQ() && !inImage(src):
		if h.Config != "" {
			in.unread = h.Config + ": flags or environment variables set the node's addresses. To read this file too, use --config"
			if src.Flags["data"] == "" && variable(src.Environ, "QUORATE_DATA") == "" {
				in.hidden = &config.Sources{File: h.Config, Environ: h.Environ, Options: h.Options, Define: src.Define}
			}
		}
		return in, nil
	case missing != nil && !hasStore(src):
		return nil, missing
	case h.Config == "":
		return in, useService(src)
	case h.Missing:
		return nil, refuseMissingFile(src, h)
	}
	src.File, src.Environ, in.settings = h.Config, h.Environ, h.Settings
	return in, nil
}

// A runningNodeError refuses a start. The sources still locate a node that may be running, so that it can be stopped.
type runningNodeError struct{ error }

// locatesNode reports whether the sources locate a node after applyInstallation has returned err.
func locatesNode(err error) bool {
	_, running := errors.AsType[runningNodeError](err)
	return err == nil || running
}

// refuseMissingFile returns the error for a selected activemq.xml that is missing. If the node is running with a named
// file, it changes src to that node's directories: ActiveMQ's stop and status need no file name.
func refuseMissingFile(src *config.Sources, h *home.Home) error {
	own, other := *src, *src
	own.File, own.Environ = h.Other.Config, h.Environ
	other.File, other.Environ = h.Other.Config, h.Other.Environ
	refusal := fmt.Errorf("%s is missing: restore it", h.Config)
	if cfg, err := config.Locate(other); err == nil && isStore(cfg.Store.Dir) { // a copy of that file may select an empty store
		refusal = fmt.Errorf("%w. To use %s instead, with the store in %s, unset ACTIVEMQ_CONF, ACTIVEMQ_BASE and ACTIVEMQ_DATA",
			refusal, other.File, cfg.Store.Dir)
	}
	if cfg, err := config.Locate(own); err == nil {
		if _, running := daemon.RunningPID(cfg.PIDFile); running {
			*src = own
			return runningNodeError{refusal}
		}
	}
	return refusal
}

// completeNamed completes src if it names a configuration file. The installation's settings apply
// if the file is the installation's own activemq.xml, or if this program is run as activemq. When
// run as activemq, the program also looks for the file in the conf directory.
func (in *installation) completeNamed(src *config.Sources, h *home.Home) error {
	if asActiveMQ() && h.Config != "" && !exists(config.FilePath(src.File)) {
		if file := filepath.Join(filepath.Dir(h.Config), config.FilePath(src.File)); exists(file) {
			src.File = file
		}
	}
	if !asActiveMQ() && !isSameFile(h.Config, config.FilePath(src.File)) {
		options, err := home.Options(src.Environ)
		src.Options = options
		return err
	}
	src.Environ, src.Options, in.settings = h.Environ, h.Options, h.Settings
	return nil
}

func isSameFile(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
}

// configuredByFlags reports whether flags or environment variables set the node's addresses, so
// that no file is needed.
func configuredByFlags(src *config.Sources) bool {
	return slices.ContainsFunc(config.Keys(), func(k config.Key) bool {
		if !slices.Contains([]string{"store.peers", "store.zkAddress", "stomp.bind", "openwire.bind"}, k.Name) {
			return false
		}
		return src.Flags[k.Flag] != "" || slices.ContainsFunc(src.Environ, func(v string) bool {
			return strings.HasPrefix(v, k.Env+"=") && len(v) > len(k.Env)+1
		})
	})
}

// switchedUser is the user that switchUser has changed this process to, or "".
var switchedUser string

// switchUser changes this process to the user in ACTIVEMQ_USER, if it runs as root.
func switchUser(name string) error {
	if name == "" || os.Getuid() != 0 {
		return nil
	}
	u, err := user.Lookup(name)
	if err != nil {
		return fmt.Errorf("ACTIVEMQ_USER: %w", err)
	}
	if u.Uid == "0" {
		return nil
	}
	groups, err := u.GroupIds()
	if err != nil {
		return fmt.Errorf("ACTIVEMQ_USER: %w", err)
	}
	ids, err := parseInts(append(groups, u.Gid, u.Uid))
	if err != nil {
		return fmt.Errorf("ACTIVEMQ_USER: %w", err)
	}
	uid, gid := ids[len(ids)-1], ids[len(ids)-2]
	if err := platform.SetUser(uid, gid, ids[:len(ids)-2]); err != nil {
		return fmt.Errorf("switch to the user %s (ACTIVEMQ_USER): %w", name, err)
	}
	switchedUser = name
	return nil
}

func parseInts(texts []string) ([]int, error) {
	var out []int
	for _, text := range texts {
		n, err := strconv.Atoi(text)
		if err != nil {
			return nil, err
		}
		out = append(out, n)
	}
	return out, nil
}

// asActiveMQ reports whether the name of this program starts with "activemq".
func asActiveMQ() bool { return strings.HasPrefix(filepath.Base(os.Args[0]), "activemq") }

// calledAs returns the name that this program was started with. A child process needs that name to
// find the same installation.
func calledAs(bin string) string {
	if filepath.Base(os.Args[0]) == os.Args[0] {
		return os.Args[0]
	}
	path, err := filepath.Abs(os.Args[0])
	if err != nil {
		return bin
	}
	return path
}
