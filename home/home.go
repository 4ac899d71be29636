// Package home finds an installation as ActiveMQ's start script does: its
// configuration, its data, and the options that it is started with.
//
//	ACTIVEMQ_HOME  the installation; without it, the directory above the one of the program
//	ACTIVEMQ_BASE  the instance; without it, the installation
//	ACTIVEMQ_CONF  has activemq.xml; without it, conf in the instance
//	ACTIVEMQ_DATA  is written to; without it, data in the instance
//
// One file may change them: the first that is there of /etc/default/activemq,
// ~/.activemqrc, bin/env and bin/setenv. It is a shell script, and the shell reads it.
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

// Configuration is the name of the file in the conf directory.
const Configuration = "activemq.xml"

// A Search says where to look.
type Search struct {
	Program  string   // as it was called, such as bin/activemq; its links are followed
	Environ  []string // NAME=value
	Defaults string   // directory of the machine's own settings; empty: /etc/default
}

// A Home is an installation that was found.
type Home struct {
	Config   string   // path of activemq.xml; empty if there is no installation
	Settings string   // the file that changed variables; empty if there is none
	Environ  []string // what was given, and what follows from it
	Options  []string // for the virtual machine of Java, word by word
}

// ErrNoConfiguration says that variables name an installation, and that it has no activemq.xml.
var ErrNoConfiguration = errors.New("there is no " + Configuration)

// Find returns the installation. Without one, and without a variable that names one,
// the result has no Config.
func Find(s Search) (*Home, error) {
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
	settings := settingsFile(s, home, given["HOME"])
	environ, options, err := source(settings, withVariables(s.Environ, preset))
	if err != nil {
		return nil, err
	}
	v := variables(environ)
	h := &Home{Settings: settings, Environ: environ, Options: options}
	if file := filepath.Join(v["ACTIVEMQ_CONF"], Configuration); isFile(file) {
		h.Config = file
	}
	for _, base := range []string{v["ACTIVEMQ_BASE"], v["ACTIVEMQ_HOME"]} { // where the settings name no more than the installation
		if h.Config != "" || !isInstallation(base) {
			continue
		}
		v["ACTIVEMQ_BASE"], v["ACTIVEMQ_CONF"] = base, filepath.Join(base, "conf")
		if v["ACTIVEMQ_DATA"] == preset["ACTIVEMQ_DATA"] {
			v["ACTIVEMQ_DATA"] = filepath.Join(base, "data")
		}
		h.Config = filepath.Join(base, "conf", Configuration)
	}
	if h.Config == "" {
		named := slices.ContainsFunc([]string{"ACTIVEMQ_HOME", "ACTIVEMQ_BASE", "ACTIVEMQ_CONF"}, func(name string) bool {
			return given[name] != "" || v[name] != preset[name]
		})
		h.Environ = s.Environ
		if named {
			return h, fmt.Errorf("%w in %s, which ACTIVEMQ_CONF, ACTIVEMQ_BASE or ACTIVEMQ_HOME leads to", ErrNoConfiguration, v["ACTIVEMQ_CONF"])
		}
		return h, nil
	}
	found := map[string]string{"ACTIVEMQ_DATA": v["ACTIVEMQ_DATA"]}
	for _, name := range []string{"ACTIVEMQ_HOME", "ACTIVEMQ_BASE", "ACTIVEMQ_CONF"} {
		found[name] = v[name]
	}
	if given["ACTIVEMQ_DATA"]+given["ACTIVEMQ_DATA_DIR"] == "" && v["ACTIVEMQ_DATA"] == filepath.Join(v["ACTIVEMQ_BASE"], "data") {
		found["ACTIVEMQ_DATA"] = "" // nobody has moved it
	}
	h.Environ = withVariables(environ, found)
	return h, nil
}

// Options returns the options for Java that an environment has, without an installation.
func Options(environ []string) ([]string, error) {
	_, options, err := source("", environ)
	return options, err
}

// installed returns the directory above the one of the program. A program may be linked
// from elsewhere, and may be a link itself: the first of these places with a configuration
// counts, then the working directory, and without any the place of the program itself.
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
	for range 40 { // as many links as the kernel follows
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
		places = append(places, here)
	}
	if i := slices.IndexFunc(places, isInstallation); i >= 0 {
		return places[i]
	}
	return last
}

// complete reports whether a directory is an installation.
func isInstallation(dir string) bool { return isFile(filepath.Join(dir, "conf", Configuration)) }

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

// with returns an environment with other values for some variables.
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
