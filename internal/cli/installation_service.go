package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/cli/daemon"
	"github.com/quorate/quorate/internal/config"
)

// The paths of the .deb and the .rpm. They must agree with the files in deploy/package.
const (
	serviceProgram     = "/usr/bin/quorate"
	serviceConfig      = "/etc/quorate/activemq.xml"
	serviceEnvironment = "/etc/default/quorate"
	serviceData        = "/var/lib/quorate"
)

// serviceFile matches the configuration file of a service, with the root and the instance as groups.
var serviceFile = regexp.MustCompile(`^(.*)/etc/quorate/(?:([^/]+)/)?activemq\.xml$`)

// A service is a systemd service of the .deb and .rpm packages: quorate or quorate@NAME. Its unit file
// sets the data directory and the environment outside activemq.xml, so a command must apply both to
// find the service's node.
type service struct {
	root   string // empty, unless the package is unpacked below another directory
	suffix string // "-NAME" for quorate@NAME
}

func (s *service) data() string { return s.root + serviceData + s.suffix }

// serviceOfFile returns the service that reads a configuration file, or nil.
func serviceOfFile(file string) *service {
	abs, err := filepath.Abs(config.FilePath(file))
	m := serviceFile.FindStringSubmatch(abs)
	if err != nil || m == nil {
		return nil
	}
	return &service{m[1], strings.TrimSuffix("-"+m[2], "-")}
}

// serviceOfProgram returns the service quorate if this program is the packaged binary, or nil.
func serviceOfProgram() *service {
	program, err := daemon.Executable()
	root, ok := strings.CutSuffix(program, serviceProgram)
	if err != nil || !ok {
		return nil
	}
	return &service{root: root}
}

// useService completes src with the settings of the packaged service if src refers to that service.
// This is the case if src names the service's file and no other data directory. It is also the case
// if src names no node at all, the program is the packaged binary, and the working directory has no
// store.
func useService(src *config.Sources) error {
	implied := src.File == ""
	s := serviceOfFile(src.File)
	if implied && !hasStore(src) {
		s = serviceOfProgram()
	}
	data := cmp.Or(src.Flags["data"], variable(src.Environ, "QUORATE_DATA"), variable(src.Environ, "ACTIVEMQ_DATA"))
	if s == nil || !exists(s.data()) || data != "" && (implied || filepath.Clean(data) != s.data()) {
		return nil
	}
	environ, err := readEnvironmentFile(s.root + serviceEnvironment + s.suffix)
	if err != nil {
		return err
	}
	full := *src
	full.Environ = slices.Concat(environ, src.Environ, []string{"QUORATE_DATA=" + s.data()}) // the last value takes effect
	if implied {
		full.File = s.root + serviceConfig
		if _, err := os.ReadFile(full.File); err != nil {
			return fmt.Errorf("read the configuration of the service: %w; run the command as root or as the user quorate, or name another node with --config or --data", err)
		}
	}
	if implied || hasStore(&full) || !hasStore(src) { // otherwise a custom unit file has put the store elsewhere, and src already finds it
		*src = full
	}
	return nil
}

// checkServiceUser returns an error if the user uid would run a node in the directories of the
// services' user. A service could not open the files that such a node creates.
func checkServiceUser(src config.Sources, uid int) error {
	s := cmp.Or(serviceOfFile(src.File), serviceOfProgram(), &service{})
	owner := ownerOf(s.root + serviceData)
	if !exists(s.root+serviceData) || owner <= 0 || owner == uid {
		return nil
	}
	cfg, err := config.Locate(src)
	if err != nil {
		return nil // the caller loads the configuration, and reports all its errors
	}
	if exists(filepath.Join(cfg.Store.Dir, "IDENTITY")) && ownerOf(cfg.Store.Dir) == uid {
		return nil // a custom unit runs the node as this user
	}
	for _, dir := range []string{cfg.DataDir, cfg.Store.Dir} {
		if ownerOf(dir) == owner || dir == s.data() && !exists(dir) {
			return fmt.Errorf("%s belongs to the service's user: use systemctl to start or restart the service, or use --data DIR for another node", dir)
		}
	}
	return nil
}

// readEnvironmentFile reads the NAME=value lines of an EnvironmentFile of systemd. The file is optional.
func readEnvironmentFile(path string) ([]string, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) { // the file may be readable only by root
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
