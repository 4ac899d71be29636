package cli

import (
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quorate/quorate/config"
)

// settings are the flags that configure a node: --config, -D and those of the
// table of keys.
type settings struct {
	file   string
	define []string
	set    *pflag.FlagSet
	starts bool // the command starts a node

	installed *installation // that was found when the sources were read
}

// settingsOf adds the flags to a command.
func settingsOf(c *cobra.Command) *settings {
	s := &settings{set: c.Flags(), starts: slices.Contains([]string{"start", "restart", consoleName}, c.Name())}
	c.Flags().SortFlags = false
	c.Flags().StringVarP(&s.file, "config", "c", "", "activemq.xml to read; without one (or "+config.FileVariable+") a node alone on loopback")
	c.Flags().StringArrayVarP(&s.define, "define", "D", nil, "`name=value` for ${name} in the file; may be repeated")
	for _, k := range config.Keys() {
		if k.Flag == "" {
			continue
		}
		c.Flags().Var(&keyValue{kind: flagKind(k), list: strings.HasPrefix(k.Type, "list of ")}, k.Flag, flagUsage(k))
	}
	return s
}

// A keyValue is the text that a flag of the table was given. A list may come one
// by one; of other values the last holds, as usual.
type keyValue struct {
	text, kind string
	list       bool
	gotList    bool // one text alone was a list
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
		return errors.New("a list was given before: write all of it once, separated by commas")
	default:
		v.text += "," + s
	}
	return nil
}

// flagKind is the one word by which --help calls a value.
func flagKind(k config.Key) string {
	kind := strings.TrimPrefix(k.Type, "list of ")
	if strings.Contains(kind, " or ") {
		return "word"
	}
	return kind
}

// flagUsage is the line of --help: the first sentence and the default.
func flagUsage(k config.Key) string {
	doc, _, _ := strings.Cut(k.Doc, ". ")
	def := k.Default
	if def == "" {
		def = k.Without
	}
	return strings.ReplaceAll(strings.TrimSuffix(doc, ".")+" (default: "+def+")", "`", "")
}

// sources are what the node is configured from. args may hold the file, also in
// the way of ActiveMQ: xbean:file:PATH.
func (s *settings) sources(args []string) (config.Sources, error) {
	src := config.Sources{File: s.file, Environ: os.Environ(), Flags: map[string]string{}, Define: map[string]string{}}
	named := s.set.Lookup("config") == nil || s.set.Changed("config")
	if named && strings.TrimSpace(src.File) == "" {
		return src, usagef("the name of the configuration file is empty")
	}
	if rest, ok := strings.CutPrefix(src.File, "onfig"); ok && named && !exists(src.File) {
		return src, usagef("-config%s: did you mean --config?", rest)
	}
	for _, a := range args {
		if !isFile(a) {
			return src, usagef("argument %q: want flags, or the path of an activemq.xml", a)
		}
		if src.File != "" {
			return src, usagef("argument %q: the file %s is given already", a, src.File)
		}
		src.File = a
	}
	if src.File == "" {
		src.File = os.Getenv(config.FileVariable)
	}
	for _, d := range s.define {
		name, value, ok := strings.Cut(d, "=")
		if !ok || name == "" {
			return src, usagef("-D%s: want -Dname=value", d)
		}
		src.Define[name] = value
	}
	for _, k := range config.Keys() {
		if k.Flag != "" && s.set.Changed(k.Flag) {
			src.Flags[k.Flag] = s.set.Lookup(k.Flag).Value.String()
		}
	}
	var err error
	s.installed, err = applyInstallation(&src)
	if err == nil && s.starts && s.installed.implied != nil {
		err = s.installed.implied.checkOwner()
	}
	return src, err
}

// isFile reports whether an argument names a configuration file.
func isFile(arg string) bool {
	return strings.HasPrefix(arg, "xbean:") || strings.HasPrefix(arg, "file:") || strings.HasSuffix(strings.ToLower(arg), ".xml") || exists(arg)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// locates reports whether a key says where a node is, not how it behaves.
func isLocationKey(k config.Key) bool { return k.Name == "broker.data" || k.Name == "broker.socket" }

// change takes over what other sets, but for the place of the node.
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

// configures reports whether flags say more than where a node is.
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

// locate reads where the node is. Commands that need no more work also while the file
// has a line that is refused.
func (s *settings) locate(args []string) (*config.Config, error) {
	src, err := s.sources(args)
	if err != nil {
		return nil, err
	}
	return config.Locate(src)
}

// arguments gives the flags back as they would be written, for a child that is
// configured in the same way.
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
