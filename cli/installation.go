package cli

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/home"
	"github.com/quorate/quorate/internal/platform"
)

// defaults is the directory of this machine's own settings, /etc/default if empty. Tests have none.
var defaultsDir string

// An installation is what ActiveMQ's start script would find, with our own file.
type installation struct {
	settings string // the file that changed variables, "" if there is none
	unread   string // an activemq.xml that is there and does not count, and why

	implied *service // the packaged service, if the command uses it without naming it
}

// install completes sources by the installation that this program belongs to. Where no
// file is named, its conf/activemq.xml is read.
func applyInstallation(src *config.Sources) (*installation, error) {
	in := &installation{}
	h, err := home.Find(home.Search{Program: os.Args[0], Environ: src.Environ, Defaults: defaultsDir})
	if err != nil && !errors.Is(err, home.ErrNoConfiguration) {
		return nil, err
	}
	if src.File != "" {
		if err := in.completeNamed(src, h); err != nil {
			return nil, err
		}
		return in, in.useService(src)
	}
	bare := *src
	bare.Options = h.Options
	switch {
	case configuredByFlags(src) && !asActiveMQ() && !inImage(src):
		if h.Config != "" {
			in.unread = h.Config + ": flags or variables say where nodes and clients connect. To read it as well, give --config"
		}
		*src = bare
		return in, nil
	case err != nil && !hasStore(&bare):
		return nil, err
	case h.Config == "":
		*src = bare
		return in, in.useService(src)
	}
	full := bare
	full.File, full.Environ = h.Config, h.Environ
	if !inImage(src) && !hasStore(&full) && hasStore(&bare) { // an earlier version read no file that was not named
		in.unread = h.Config + ": a node without a file has its store here, and goes on with it. To read the file, give --config"
		*src = bare
		return in, nil
	}
	*src, in.settings = full, h.Settings
	return in, switchUser(h.Environ)
}

// named completes sources with a file that was named. The settings of the installation hold
// for its own file, and for ActiveMQ's command, which also finds a name in conf.
func (in *installation) completeNamed(src *config.Sources, h *home.Home) error {
	if asActiveMQ() && h.Config != "" && !exists(config.FilePath(src.File)) {
		if file := filepath.Join(filepath.Dir(h.Config), config.FilePath(src.File)); exists(file) {
			src.File = file
		}
	}
	own, errOwn := os.Stat(h.Config)
	given, err := os.Stat(config.FilePath(src.File))
	if !asActiveMQ() && (err != nil || errOwn != nil || !os.SameFile(own, given)) {
		options, err := home.Options(src.Environ)
		src.Options = options
		return err
	}
	full := *src
	full.Environ, full.Options = h.Environ, h.Options
	if before := *src; !hasStore(&full) && hasStore(&before) { // an earlier version knew no settings
		src.Options = h.Options
		return nil
	}
	*src, in.settings = full, h.Settings
	return switchUser(h.Environ)
}

// selfMade reports whether flags or variables make a node by themselves, without a file.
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

// hasStore reports whether a node with this configuration has run before.
func hasStore(src *config.Sources) bool {
	cfg, err := config.Locate(*src)
	return err == nil && exists(filepath.Join(cfg.Store.Dir, "IDENTITY"))
}

// become makes this process one of the user in ACTIVEMQ_USER, if root runs it.
func switchUser(environ []string) error {
	name := ""
	for _, v := range environ {
		if value, ok := strings.CutPrefix(v, "ACTIVEMQ_USER="); ok {
			name = value
		}
	}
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
		return fmt.Errorf("become %s, as ACTIVEMQ_USER says: %w", name, err)
	}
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

// asActiveMQ reports whether this program was called by the name of ActiveMQ's.
func asActiveMQ() bool { return strings.HasPrefix(filepath.Base(os.Args[0]), "activemq") }

// calledAs returns the name by which this program was called, for a child that is to find
// the same installation.
func calledAs(bin string) string {
	if !strings.Contains(os.Args[0], "/") {
		return os.Args[0]
	}
	path, err := filepath.Abs(os.Args[0])
	if err != nil {
		return bin
	}
	return path
}
