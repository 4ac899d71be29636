// Package home locates an ActiveMQ installation in the same way as ActiveMQ's start script. It
// finds the configuration, the data directory and the JVM options.
//
//	ACTIVEMQ_HOME  the installation; default: the parent of the program's directory
//	ACTIVEMQ_BASE  the instance; default: ACTIVEMQ_HOME
//	ACTIVEMQ_CONF  the directory of activemq.xml; default: conf in ACTIVEMQ_BASE
//	ACTIVEMQ_DATA  the data directory; default: data in ACTIVEMQ_BASE
//
// A settings file can override these variables. It is the first existing file among
// /etc/default/activemq, ~/.activemqrc, bin/env and bin/setenv. The file is a shell script and is
// evaluated by the shell.
package home

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// Configuration is the name of the configuration file in the conf directory.
const Configuration = "activemq.xml"

// A Search holds the inputs of Find.
type Search struct {
	Program  string   // path by which the program was invoked, such as bin/activemq; symbolic links are followed
	Environ  []string // NAME=value
	Defaults string   // directory of the system-wide settings file; default /etc/default
}

// A Home describes an installation.
type Home struct {
	Config   string   // path of activemq.xml, which may be unreadable; empty if there is no installation
	Conf     string   // the directory for activemq.xml, even if there is no installation
	Settings string   // path of the settings file; empty if there is none
	Environ  []string // the given environment plus the derived variables
	Options  []string // JVM options, one per element
	User     string   // ACTIVEMQ_USER, from the settings file or the environment
	Missing  bool     // Config does not exist, although the base or home directory has such a file
	Other    *Home    // an installation that may have the node's store: the one with a file, or this one without Settings; may be nil
}

// ErrNoConfiguration means that the environment names an installation that has no activemq.xml.
var ErrNoConfiguration = errors.New("there is no " + Configuration)

// Find locates the installation. If there is none and no variable names one, Find returns a Home
// with an empty Config.
func Find(s Search) (*Home, error) { return find(s, true) }

func find(s Search, anyHome bool) (*Home, error) {
	given := variables(s.Environ)
	home := strings.TrimSuffix(given["ACTIVEMQ_HOME"], "/")
	if home == "" {
		home = findInstallation(s.Program)
	}
	base := cmp.Or(given["ACTIVEMQ_BASE"], home)
	preset := map[string]string{
		"ACTIVEMQ_HOME": home,
		"ACTIVEMQ_BASE": base,
		"ACTIVEMQ_CONF": cmp.Or(given["ACTIVEMQ_CONF"], given["ACTIVEMQ_CONFIG_DIR"], filepath.Join(base, "conf")),
		"ACTIVEMQ_DATA": cmp.Or(given["ACTIVEMQ_DATA"], given["ACTIVEMQ_DATA_DIR"], filepath.Join(base, "data")),
	}
	settings := settingsFile(s, home, given["HOME"], anyHome)
	environ, options, err := source(settings, withVariables(s.Environ, preset))
	if err != nil {
		return nil, err
	}
	v := variables(environ)
	h := &Home{Conf: v["ACTIVEMQ_CONF"], Settings: settings, Environ: environ, Options: options, User: v["ACTIVEMQ_USER"]}
	if settings != settingsFile(s, home, given["HOME"], false) && hasConfiguration(preset["ACTIVEMQ_CONF"]) {
		h.Other, _ = find(s, false) // after an error, no node has run that way
	}
	if file := filepath.Join(v["ACTIVEMQ_CONF"], Configuration); hasConfiguration(v["ACTIVEMQ_CONF"]) {
		h.Config = file
	}
	for _, base := range []string{v["ACTIVEMQ_BASE"], v["ACTIVEMQ_HOME"]} { // the settings file may set only the base or home directory
		if h.Config != "" || !isInstallation(base) {
			continue
		}
		other, w := *h, maps.Clone(v)
		w["ACTIVEMQ_BASE"], w["ACTIVEMQ_CONF"] = base, filepath.Join(base, "conf")
		if w["ACTIVEMQ_DATA"] == preset["ACTIVEMQ_DATA"] {
			w["ACTIVEMQ_DATA"] = filepath.Join(base, "data")
		}
		other.Config, other.Environ = filepath.Join(base, "conf", Configuration), withDirectories(environ, w, given)
		if v["ACTIVEMQ_CONF"] == filepath.Join(preset["ACTIVEMQ_BASE"], "conf") && base != home {
			return &other, nil
		}
		// The selected file is missing. Reading it must fail, because the other file may admit every client.
		h.Config, h.Missing, h.Other = filepath.Join(v["ACTIVEMQ_CONF"], Configuration), true, &other
	}
	if h.Config == "" {
		named := slices.ContainsFunc([]string{"ACTIVEMQ_HOME", "ACTIVEMQ_BASE", "ACTIVEMQ_CONF"}, func(name string) bool {
			return given[name] != "" || v[name] != preset[name]
		})
		h.Environ = s.Environ
		if named {
			return h, fmt.Errorf("%w in %s, the directory selected by ACTIVEMQ_CONF, ACTIVEMQ_BASE or ACTIVEMQ_HOME", ErrNoConfiguration, v["ACTIVEMQ_CONF"])
		}
		return h, nil
	}
	h.Environ = withDirectories(environ, v, given)
	return h, nil
}

// withDirectories returns a copy of environ with the directories in v. given is the original environment.
func withDirectories(environ []string, v, given map[string]string) []string {
	found := map[string]string{"ACTIVEMQ_DATA": v["ACTIVEMQ_DATA"]}
	for _, name := range []string{"ACTIVEMQ_HOME", "ACTIVEMQ_BASE", "ACTIVEMQ_CONF"} {
		found[name] = v[name]
	}
	if given["ACTIVEMQ_DATA"]+given["ACTIVEMQ_DATA_DIR"] == "" && v["ACTIVEMQ_DATA"] == filepath.Join(v["ACTIVEMQ_BASE"], "data") {
		found["ACTIVEMQ_DATA"] = "" // the data directory was not overridden
	}
	return withVariables(environ, found)
}

// Options returns the JVM options in an environment, without looking for an installation.
func Options(environ []string) ([]string, error) {
	_, options, err := source("", environ)
	return options, err
}

// findInstallation returns the installation directory of a program, which is the parent of the
// program's directory. If the program is a symbolic link, each path in the chain of links yields a
// candidate directory, and the working directory is the last candidate. The result is the first
// candidate that contains conf/activemq.xml. If none does, the result is the candidate of the file
// that the links resolve to.
func findInstallation(program string) string {
	path, err := exec.LookPath(program)
	if err != nil && !errors.Is(err, exec.ErrDot) {
		path = program
	}
	path, err = filepath.Abs(path)
	if err != nil {
		return ""
	}
	var places []string
	for range 40 { // the kernel's limit on symbolic links
		places = append(places, filepath.Dir(filepath.Dir(path)))
		target, err := os.Readlink(path)
		if err != nil {
			break
		}
		if !filepath.IsAbs(target) {
			target = filepath.Join(filepath.Dir(path), target)
		}
		path = target
	}
	if real, err := filepath.EvalSymlinks(path); err == nil {
		places = append(places, filepath.Dir(filepath.Dir(real)))
	}
	last := places[len(places)-1]
	if here, err := os.Getwd(); err == nil {
		if _, err := os.Lstat(filepath.Join(here, "conf", Configuration)); err == nil { // an unreadable conf may be another program's
			places = append(places, here)
		}
	}
	if i := slices.IndexFunc(places, isInstallation); i >= 0 {
		return places[i]
	}
	return last
}

// isInstallation reports whether dir contains conf/activemq.xml.
func isInstallation(dir string) bool { return hasConfiguration(filepath.Join(dir, "conf")) }

// hasConfiguration reports whether conf may contain activemq.xml. A dangling link or an inaccessible
// directory counts, because the node would otherwise start without its users and its cluster.
func hasConfiguration(conf string) bool {
	if _, err := os.Stat(conf); err != nil {
		_, err = os.Readlink(conf)
		return err == nil
	}
	_, err := os.Lstat(filepath.Join(conf, Configuration))
	return err == nil || errors.Is(err, os.ErrPermission)
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

func variables(environ []string) map[string]string {
	m := map[string]string{}
	for _, v := range environ {
		name, value, _ := strings.Cut(v, "=")
		m[name] = value
	}
	return m
}

// withVariables returns a copy of environ in which the given variables are set.
func withVariables(environ []string, values map[string]string) []string {
	out := slices.DeleteFunc(slices.Clone(environ), func(v string) bool {
		name, _, _ := strings.Cut(v, "=")
		_, changed := values[name]
		return changed
	})
	for _, name := range slices.Sorted(maps.Keys(values)) {
		out = append(out, name+"="+values[name])
	}
	return out
}
