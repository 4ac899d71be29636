package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/daemon"
	"github.com/quorate/quorate/internal/platform"
)

// The paths of the .deb and the .rpm. They must agree with the files in deploy/package.
const (
	serviceProgram     = "/usr/bin/quorate"
	serviceConfig      = "/etc/quorate/activemq.xml"
	serviceEnvironment = "/etc/default/quorate"
	serviceData        = "/var/lib/quorate"
)

// A service is the systemd service that the .deb and .rpm packages install. Its unit file sets the
// data directory and the environment outside activemq.xml, so a command must apply both to find the
// service's node.
type service struct {
	root string // empty, unless the package is unpacked below another directory
}

// findService returns the installed service if path is the packaged file named by own, such as
// serviceConfig. The package may be unpacked below a directory other than /. Otherwise findService
// returns nil.
func findService(path, own string) *service {
	abs, err := filepath.Abs(path)
	root, ok := strings.CutSuffix(abs, own)
	if err != nil || !ok || !exists(root+serviceData) {
		return nil
	}
	return &service{root}
}

// useService completes src with the settings of the packaged service if src refers to that service.
// This is the case if src names the service's file and no other data directory. It is also the case
// if src names no node at all, the program is the packaged binary, and the working directory has no
// store.
func (in *installation) useService(src *config.Sources) error {
	implied := src.File == ""
	s := findService(config.FilePath(src.File), serviceConfig)
	if program, err := daemon.Executable(); implied && err == nil && !hasStore(src) {
		s = findService(program, serviceProgram)
	}
	data := cmp.Or(src.Flags["data"], variable(src.Environ, "QUORATE_DATA"), variable(src.Environ, "ACTIVEMQ_DATA"))
	if s == nil || data != "" && (implied || filepath.Clean(data) != s.root+serviceData) {
		return nil
	}
	environ, err := readEnvironmentFile(s.root + serviceEnvironment)
	if err != nil {
		return err
	}
	full := *src
	full.Environ = slices.Concat(environ, src.Environ, []string{"QUORATE_DATA=" + s.root + serviceData}) // the last value takes effect
	if implied {
		full.File, in.implied = s.root+serviceConfig, s
		if _, err := os.ReadFile(full.File); err != nil {
			return fmt.Errorf("read the configuration of the service: %w; run the command as root or as the user quorate, or name another node with --config or --data", err)
		}
	}
	if implied || hasStore(&full) || !hasStore(src) { // otherwise a custom unit file has put the store elsewhere, and src already finds it
		*src = full
	}
	return nil
}

// checkOwner returns an error if the current user is not the service's user, because the service
// could not open files that another user has created.
func (s *service) checkOwner() error {
	info, err := os.Stat(s.root + serviceData)
	if err != nil {
		return err
	}
	if uid, _, ok := platform.Owner(info); ok && uid != os.Geteuid() {
		return fmt.Errorf("%s belongs to the service's user: use systemctl to start or restart the service, or use --data DIR for another node", s.root+serviceData)
	}
	return nil
}

// readEnvironmentFile reads the NAME=value lines of an EnvironmentFile of systemd. The file is optional.
func readEnvironmentFile(path string) ([]string, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) { // in earlier packages only root can read the file
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the environment of the service: %w", err)
	}
	var environ []string
	for line := range strings.Lines(strings.ReplaceAll(string(text), "\\\n", "")) {
		name, value, ok := strings.Cut(strings.TrimSpace(line), "=")
		if !ok || strings.ContainsAny(name, "#;") {
			continue
		}
		value = strings.TrimSpace(value)
		if n := len(value); n >= 2 && value[0] == value[n-1] && (value[0] == '"' || value[0] == '\'') {
			value = value[1 : n-1]
		}
		environ = append(environ, strings.TrimSpace(name)+"="+value)
	}
	return environ, nil
}

// variable returns the last value of a name in an environment.
func variable(environ []string, name string) string {
	for _, v := range slices.Backward(environ) {
		if value, ok := strings.CutPrefix(v, name+"="); ok {
			return value
		}
	}
	return ""
}

// inImage reports whether the program runs in Quorate's container image, where activemq.xml is
// always read. Only the image sets ACTIVEMQ_INSTALL_PATH, as ActiveMQ's image does.
func inImage(src *config.Sources) bool { return variable(src.Environ, "ACTIVEMQ_INSTALL_PATH") != "" }

// checkStorePlace returns an error if the store's location depends on the working directory rather
// than on the configuration file. A node that starts in another directory would not find the store.
func checkStorePlace(cfg *config.Config) error {
	here, err := os.Getwd()
	below := func(dir, path string) bool {
		rel, err := filepath.Rel(dir, path)
		return err == nil && filepath.IsLocal(rel)
	}
	// The working directory counts as the node's own directory if the configuration file is in it
	// or in its conf subdirectory.
	own := filepath.Dir(cfg.File) == here || below(filepath.Join(here, "conf"), cfg.File)
	if err != nil || cfg.File == "" || !cfg.StoreIsRelative() || own || !below(here, cfg.Store.Dir) {
		return err
	}
	return usagef("with %s the store would be %s, which depends on the working directory: specify the node's --data DIR, or --store DIR", cfg.File, cfg.Store.Dir)
}
