package cli

import (
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quorate/quorate/internal/config"
)

// settings holds the flags that configure a node: --config, -D, and the flags of the keys in
// package config.
type settings struct {
	file   string
	define []string
	set    *pflag.FlagSet
	starts bool // the command starts a node
	local  bool // the command addresses a running node, or its users, and can do so only on the node's machine

	// These are set by sources.
	installed *installation
	src       config.Sources
	named     bool // the file was given, not found
}

// settingsOf adds the configuration flags to a command.
func settingsOf(c *cobra.Command) *settings {
	s := &settings{set: c.Flags(), starts: slices.Contains([]string{"start", "restart", consoleName}, c.Name())}
	s.local = slices.Contains([]string{"stop", "restart", "status", "kill", "access"}, c.Name())
	c.Flags().SortFlags = false
	c.Flags().StringVarP(&s.file, "config", "c", "", "activemq.xml to read; without a file (from this flag or "+config.FileVariable+"), the default is a single node on the loopback interface")
	c.Flags().StringArrayVarP(&s.define, "define", "D", nil, "set ${name} in the file with `name=value`; may be repeated")
	for _, k := range config.Keys() {
		if k.Flag == "" {
			continue
		}
		c.Flags().Var(&keyValue{kind: flagKind(k), list: strings.HasPrefix(k.Type, "list of ")}, k.Flag, flagUsage(k))
	}
	return s
}

// A keyValue is the flag value of a configuration key. The flag of a list may be repeated, once for
// each element. For other keys the last value takes effect.
type keyValue struct {
	text, kind string
	list       bool
	gotList    bool // a single value contained several elements
}

// String, Set and Type implement pflag.Value.
func (v *keyValue) String() string { return v.text }
func (v *keyValue) Type() string   { return v.kind }
func (v *keyValue) Set(s string) error {
	v.gotList = v.gotList || strings.ContainsAny(s, ",; ")
	switch {
	case !v.list || v.text == "":
		v.text = s
	case v.gotList:
		return errors.New("a list cannot be combined with another value: give all elements in one comma-separated list")
	default:
		v.text += "," + s
	}
	return nil
}

// flagKind returns the type name that --help shows for a key.
func flagKind(k config.Key) string {
	kind := strings.TrimPrefix(k.Type, "list of ")
	if strings.Contains(kind, " or ") {
		return "word"
	}
	return kind
}

var markdownLink = regexp.MustCompile(`\[([^]]*)\]\([^)]*\)`)

// flagUsage returns the description that --help shows for a key: the first sentence of its
// documentation, and its default, without Markdown.
func flagUsage(k config.Key) string {
	doc, _, _ := strings.Cut(k.Doc, ". ")
	def := k.Default
	if def == "" {
		def = k.Without
	}
	usage := strings.TrimSuffix(doc, ".") + " (default: " + def + ")"
	if strings.Contains(usage, "](") { // every start of the program builds all descriptions
		usage = markdownLink.ReplaceAllString(usage, "$1")
	}
	return strings.ReplaceAll(usage, "`", "")
}

// sources returns the sources of the node's configuration. args may name the file, as a path or in
// ActiveMQ's form xbean:file:PATH.
func (s *settings) sources(args []string) (config.Sources, error) {
	src := config.Sources{File: s.file, Environ: os.Environ(), Flags: s.changed(), Define: map[string]string{}}
	named := s.set.Lookup("config") == nil || s.set.Changed("config")
	if named && strings.TrimSpace(src.File) == "" {
		return src, usagef("the name of the configuration file is empty")
	}
	if rest, ok := strings.CutPrefix(src.File, "onfig"); ok && named && !exists(src.File) {
		return src, usagef("-config%s: did you mean --config?", rest)
	}
	for _, a := range args {
		if !isFile(a) {
			return src, usagef("argument %q: expected a flag or the path of an activemq.xml", a)
		}
		if src.File != "" {
			return src, usagef("argument %q: the configuration file %s was already given", a, src.File)
		}
		src.File = a
	}
	if chosen := src.File != "" || len(src.Flags) > 0; s.local && !chosen {
		if err := checkNoURL(localSelection); err != nil {
			return src, err
		}
	}
	if src.File == "" {
		src.File = os.Getenv(config.FileVariable)
	}
	for _, d := range s.define {
		name, value, ok := strings.Cut(d, "=")
		if !ok || name == "" {
			return src, usagef("-D%s: expected -Dname=value", d)
		}
		src.Define[name] = value
	}
	var err error
	s.named = src.File != ""
	s.installed, err = applyInstallation(&src)
	s.src = src
	if err == nil && s.starts {
		err = checkServiceUser(src, os.Geteuid())
	}
	return src, err
}

// changed returns the values of the keys whose flags are set, by flag name.
func (s *settings) changed() map[string]string {
	values := map[string]string{}
	for _, k := range config.Keys() {
		if k.Flag != "" && s.set.Changed(k.Flag) {
			values[k.Flag] = s.set.Lookup(k.Flag).Value.String()
		}
	}
	return values
}

// isFile reports whether an argument names a configuration file.
func isFile(arg string) bool {
	return strings.HasPrefix(arg, "xbean:") || strings.HasPrefix(arg, "file:") || strings.HasSuffix(strings.ToLower(arg), ".xml") || exists(arg)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// isLocationKey reports whether a key identifies a node's location rather than its behaviour.
func isLocationKey(k config.Key) bool { return k.Name == "broker.data" || k.Name == "broker.socket" }

// override copies the flags that are set in other to s, except the location of the node.
func (s *settings) override(other *settings) {
	s.define = append(s.define, other.define...)
	for _, k := range config.Keys() {
		if k.Flag == "" || isLocationKey(k) || !other.set.Changed(k.Flag) {
			continue
		}
		s.set.Lookup(k.Flag).Value = other.set.Lookup(k.Flag).Value
		s.set.Lookup(k.Flag).Changed = true
	}
}

// configures reports whether any flag other than the node's location is set.
func (s *settings) configures() bool {
	return slices.ContainsFunc(config.Keys(), func(k config.Key) bool {
		return k.Flag != "" && !isLocationKey(k) && s.set.Changed(k.Flag)
	})
}

// load reads the configuration.
func (s *settings) load(args []string) (*config.Config, *config.Report, error) {
	src, err := s.sources(args)
	if err != nil {
		return nil, nil, err
	}
	return config.Load(src)
}

// locate reads only the node's location and stop timeout. Commands that need nothing else
// therefore work even if the file contains a refused setting.
func (s *settings) locate(args []string) (*config.Config, error) {
	src, err := s.sources(args)
	if !locatesNode(err) {
		return nil, err
	}
	cfg, err := config.Locate(src)
	if err == nil && src.Flags["stop-timeout"] == "" && os.Getenv("QUORATE_STOP_TIMEOUT") == "" {
		cfg.StopTimeout = max(cfg.StopTimeout, lastStart(cfg).StopTimeout)
	}
	return cfg, err
}

// arguments returns the flags and args as a command line, for a child process with the same
// configuration.
func (s *settings) arguments(args []string) []string {
	var out []string
	if s.file != "" {
		out = append(out, "--config="+s.file)
	}
	for _, d := range s.define {
		out = append(out, "--define="+d)
	}
	for _, k := range config.Keys() {
		if k.Flag != "" && s.set.Changed(k.Flag) {
			out = append(out, "--"+k.Flag+"="+s.set.Lookup(k.Flag).Value.String())
		}
	}
	return slices.Concat(out, args)
}
