package config

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// Sources are the inputs of a configuration. The zero value selects safe defaults: a single node
// that is reachable only from this machine.
type Sources struct {
	File    string            // path of an activemq.xml, also as xbean:file:PATH; empty: none
	Flags   map[string]string // by flag name; only the flags that were set
	Define  map[string]string // -Dname=value, for ${name} in the file
	Environ []string          // NAME=value, as returned by os.Environ
	Options []string          // JVM options, such as -Xmx1g and -Dname=value

	// LookupHost returns the addresses of a name, or none. Load calls it only if no peer has this machine's host name or
	// one of its addresses. It may be nil.
	LookupHost func(name string) []string

	document []byte // replaces the content of File in tests
}

// Load reads a configuration. It returns a complete report for every file that is well-formed XML.
// If lines are refused, the error is a *RefusedError that lists them. The Config is nil whenever
// the error is not nil.
func Load(src Sources) (*Config, *Report, error) {
	l, err := readSources(src)
	if err != nil {
		return nil, l.report, err
	}
	l.report.sort()
	l.report.written.plaintexts = l.encrypted.plaintexts
	if len(l.report.Refused()) > 0 {
		return nil, l.report, &RefusedError{l.report}
	}
	return l.target.cfg, l.report, nil
}

// Locate returns a configuration for finding a node's data directory, store, socket and PID file.
// Unlike Load, it succeeds even if lines of the configuration are refused.
func Locate(src Sources) (*Config, error) {
	src.LookupHost = nil // a command must not wait for DNS
	l, err := readSources(src)
	if err != nil {
		return nil, err
	}
	return l.target.cfg, nil
}

// Expand replaces the placeholders in text with the values that they have in the configuration file.
func Expand(src Sources, text string) (string, error) {
	l, err := readSources(src)
	if err != nil || l.props == nil {
		return text, err
	}
	return l.expand(text)
}

// readSources applies all sources. The loader has a report even after an error.
func readSources(src Sources) (*loader, error) {
	l := newLoader(src)
	return l, l.read()
}

// silent returns a loader for the same beans, whose findings are discarded.
func (l *loader) silent() *loader {
	x := newLoader(l.src)
	x.properties, x.beansByID, x.consulted = l.properties, l.beansByID, l.consulted
	x.preparePlaceholders()
	return x
}

func newLoader(src Sources) *loader {
	src.File = FilePath(src.File)
	l := &loader{src: src, report: &Report{File: src.File}, variables: map[string]string{}, consulted: map[string]bool{}, beansUsed: map[*element]bool{}, beanProperties: map[*element]map[string]string{}}
	for _, v := range src.Environ {
		name, value, _ := strings.Cut(v, "=")
		l.variables[name] = value
	}
	l.target.cfg = &Config{report: l.report}
	setDefaults(&l.target, "")
	return l
}

// read applies all sources.
func (l *loader) read() error {
	l.options()
	if err := l.file(); err != nil {
		return err
	}
	l.jolokiaPolicy()
	l.environment()
	if err := l.flags(); err != nil {
		return err
	}
	l.checkDefinitions()
	l.checkDoubtfulKeys()
	defer l.unknownVariables()
	defer l.unknownProperties()
	defer l.checkEmptyRestrictions()
	defer l.checkJavaVariables() // resolve also looks up properties
	defer l.checkJavaSecurity()
	defer l.checkDifferences()
	defer l.checkBeans()
	defer l.noteConfDirectory()
	return l.resolve()
}

// A loader applies the sources in order of increasing precedence.
type loader struct {
	src        Sources
	variables  map[string]string
	consulted  map[string]bool   // the variables that were looked up
	properties map[string]string // Java system properties from the JVM options
	heap       int64             // -Xmx in bytes; 0 if not set
	target     target
	report     *Report
	props      *placeholders
	brokers    int
	adapters   int // number of elements in <persistenceAdapter>

	root       *element
	topLevel   []*element          // the children of <beans>, with those of imported files
	beansByID  map[string]*element // top-level beans, which the broker may refer to
	beansUsed  map[*element]bool
	references int

	beanProperties map[*element]map[string]string // cached properties of the beans that expressions refer to

	jetty      *jetty      // the console's files; nil if none is imported
	earlyPorts []jettyFile // the WebConsolePort beans before the first such file

	importedBy    map[*element]*element // maps each imported bean to its <import>
	importErrors  map[*element]error    // why an <import> was not read
	unreadImports map[*element]bool     // those of them that may configure the broker

	isDefault bool // the current element is a default entry

	encrypted encryption
	tlsUses   []tlsUse

	entries entryLines

	stages           int // the <virtualDestinationInterceptor> elements that were read
	interceptorsLine int // line of <destinationInterceptors>, 0 if there are none
}

// env looks a variable up.
func (l *loader) env(name string) (string, bool) {
	l.consulted[name] = true
	v, ok := l.variables[name]
	return v, ok
}

// file reads the file, if there is one.
func (l *loader) file() error {
	if l.src.File == "" && l.src.document == nil {
		return nil
	}
	data, err := l.src.document, error(nil)
	if data == nil {
		if data, err = readFile(l.src.File); err != nil {
			return fmt.Errorf("configuration: %w", err)
		}
	}
	root, err := l.parse(data, 0)
	if err != nil {
		return fmt.Errorf("%s: %w", l.src.File, err)
	}
	l.normalizeCase(&element{children: []*element{root}}, "")
	l.preparePlaceholders()
	switch l.root = root; root.name {
	case "beans":
		l.imports(root, filepath.Dir(l.src.File))
		l.beans(root)
	case "broker":
		l.known(root, pathBroker)
	default:
		return fmt.Errorf("%s: line %d: the root element is <%s>: expected <beans> or <broker>", l.src.File, root.line, root.name)
	}
	if l.brokers == 0 && root.name == "beans" {
		return fmt.Errorf("%s: the file has no <broker>%s", l.src.File, l.missingBrokerHint(root))
	}
	if abs, err := filepath.Abs(l.src.File); err == nil {
		l.target.cfg.File = abs
	}
	return nil
}

// preparePlaceholders defines the properties that ActiveMQ's start script sets.
func (l *loader) preparePlaceholders() {
	conf := l.conf()
	base := filepath.Dir(conf)
	builtin := map[string]string{
		"activemq.base": base, "activemq.home": base, "activemq.conf": conf,
		"activemq.data": l.dataDirectory(), "user.dir": ".", "java.io.tmpdir": "/tmp", "file.separator": "/",
	}
	for name, env := range map[string]string{"user.home": "HOME", "user.name": "USER"} { // Java's standard properties
		if v, ok := l.env(env); ok {
			builtin[name] = v
		}
	}
	for name, env := range map[string]string{"activemq.base": "ACTIVEMQ_BASE", "activemq.home": "ACTIVEMQ_HOME", "activemq.conf": "ACTIVEMQ_CONF"} {
		if v, ok := l.env(env); ok && v != "" {
			builtin[name] = v
		}
	}
	l.props = &placeholders{define: l.src.Define, system: l.properties, environ: l.env, builtin: builtin, used: map[string]bool{},
		differences: map[string]difference{}, otherValues: map[string]string{}, decrypt: func(v string) (string, error) { return l.decrypt("", v) }}
}

// conf returns the directory of the configuration file. If that directory is "." or "..", conf
// returns an absolute path, so that filepath.Dir yields the parent.
func (l *loader) conf() string {
	dir := filepath.Dir(l.src.File)
	if name := filepath.Base(dir); l.src.File == "" || name != "." && name != ".." {
		return dir
	}
	abs, err := filepath.Abs(dir)
	if err != nil {
		return dir
	}
	return abs
}

// dataDirectory returns the data directory to use if the file sets none.
func (l *loader) dataDirectory() string {
	given := []string{l.src.Flags[keyNamed("broker.data").Flag]}
	for _, name := range []string{keyNamed("broker.data").Env, "ACTIVEMQ_DATA"} {
		v, _ := l.env(name)
		given = append(given, v)
	}
	t := target{cfg: &Config{}}
	if text := cmp.Or(given...); text != "" {
		if _, err := path(func(t *target) *string { return &t.cfg.DataDir })(&t, text); err != nil {
			return text // the error is reported when the key is set
		}
	}
	return cmp.Or(t.cfg.DataDir, l.defaultData())
}

// localData is the data directory of a node that belongs to no installation.
const localData = "data"

// defaultData returns the default data directory, which is next to conf, as in ActiveMQ's start script.
func (l *loader) defaultData() string {
	if l.src.File == "" {
		return localData
	}
	base, _ := l.env("ACTIVEMQ_BASE")
	if conf := l.conf(); base == "" && filepath.Base(conf) == "conf" {
		base = filepath.Dir(conf)
	}
	return filepath.Join(base, localData)
}

// environment applies the QUORATE_ variables.
func (l *loader) environment() {
	for i := range keys {
		k := &keys[i]
		if k.Env == "" {
			continue
		}
		if v, ok := l.env(k.Env); ok && v != "" {
			l.setOverride(k, k.Env, v)
		}
	}
}

// FileVariable is the environment variable that names the configuration file if no flag does. The
// caller reads it when it fills Sources.
const FileVariable = envPrefix + "CONFIG"

// The variables that select a console port for the commands, and hold the login for it. A node ignores them. Their names
// cannot be mistaken for the node's own login.
const (
	URLVariable         = envPrefix + "URL"
	URLUserVariable     = URLVariable + "_USER"
	URLPasswordVariable = URLVariable + "_PASSWORD"
	URLTokenVariable    = URLVariable + "_TOKEN_FILE"
	URLCAVariable       = URLVariable + "_CA_FILE"
)

// IsURLVariable reports whether name is URLVariable, or belongs to its login.
func IsURLVariable(name string) bool {
	return slices.Contains([]string{URLVariable, URLUserVariable, URLPasswordVariable, URLTokenVariable, URLCAVariable}, name)
}

const envPrefix = "QUORATE_"

// flags applies the command-line flags.
func (l *loader) flags() error {
	var errs []error
	for name := range l.src.Flags {
		if !slices.ContainsFunc(keys, func(k Key) bool { return k.Flag == name && name != "" }) {
			errs = append(errs, fmt.Errorf("there is no flag --%s", name))
		}
	}
	for i := range keys { // in the order of the table
		if v, ok := l.src.Flags[keys[i].Flag]; ok && keys[i].Flag != "" {
			l.setOverride(&keys[i], "--"+keys[i].Flag, v)
		}
	}
	return errors.Join(errs...)
}

// setOverride sets a key from a variable or a flag. Its finding has no line number.
func (l *loader) setOverride(k *Key, name, value string) {
	f := Finding{What: name + "=" + hideLogin(k.hideLogin(value)), key: k.Name}
	if k.Secret {
		f.What = name + "=…"
	}
	text, quoted := unquoted(value)
	switch {
	case !quoted || k.Type == "path":
		text = value
	case k.Secret:
		text, f.Warning, f.Reason = value, true, "the quotes are part of the secret"
	}
	note := ""
	text, err := l.decrypt("", text)
	if isBlank(text) && k.Type == "text" { // it would erase the file's setting
		err = errBlank
	}
	if err == nil {
		err = checkValue(k, text)
	}
	if err == nil {
		note, err = k.set(&l.target, text)
	}
	if err == nil {
		l.optionsOfKey(0, k, text)
	}
	if k.Type == "duration" && err == nil && strings.Trim(text, "0123456789 ") == "" && strings.Trim(text, "0 ") != "" {
		f.Warning, f.Reason = true, "a number without a unit is in milliseconds"
	}
	l.addResult(&f, note, withoutLogin(err, k.hideLogin, value, text))
}

// addResult adds the finding for a key that was set: Refused with an error, Mapped with a note.
func (l *loader) addResult(f *Finding, note string, err error) {
	switch {
	case err != nil:
		f.Verdict, f.Reason = Refused, l.redactDecrypted(err.Error())
	case note != "":
		f.Verdict, f.Reason = Mapped, l.redactDecrypted(note)
	}
	l.report.add(*f)
}

// last returns the most recent finding for a key, or nil if the key has its default.
func (l *loader) last(key string) *Finding {
	for i := len(l.report.Findings) - 1; i >= 0; i-- {
		if l.report.Findings[i].key == key {
			return &l.report.Findings[i]
		}
	}
	return nil
}
