package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/access"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/home"
	"github.com/quorate/quorate/internal/storedir"
)

// A startRecord describes the settings of a start, without secrets. A later start is refused if it omits an
// input and thereby loses a safeguard. An edited file or another value omits nothing, so a reload needs no record.
type startRecord struct {
	File, Socket string
	Data, Store  string // directories; Data differs in a copy of the record
	Conf         string // the directory of the other configuration files
	Bind         string // the replication address of a cluster member
	StopTimeout  time.Duration
	PID          int // release 0.3 leaves the record of another process

	Inputs map[string]string // for each variable, -Dproperty and --flag: the settings file that has set it, or ""
	Values map[string]string // of the keys that are set
	Levels map[string]int64  // by safeguard
	Files  []string          // those that were read besides File, if the node has logins
}

func recordPath(cfg *config.Config) string { return filepath.Join(cfg.DataDir, "last-start") }

// lastStart returns the zero record for a new node, and for a node of release 0.3.
func lastStart(cfg *config.Config) (r startRecord) {
	if raw, err := os.ReadFile(recordPath(cfg)); err != nil || json.Unmarshal(raw, &r) != nil {
		return startRecord{}
	}
	return r
}

// record describes the start with cfg, which s has loaded.
func (s *settings) record(cfg *config.Config) startRecord {
	r := startRecord{File: cfg.File, Socket: cfg.AdminSocket, StopTimeout: cfg.StopTimeout, Inputs: map[string]string{}, Values: map[string]string{},
		Levels: map[string]int64{}}
	for _, file := range cfg.Report().Files() {
		if abs, err := filepath.Abs(file); err == nil && abs != cfg.File && exists(abs) && hasLogins(cfg) {
			r.Files = append(r.Files, abs)
		}
	}
	r.Data, r.Store, r.PID = cfg.DataDir, cfg.Store.Dir, os.Getpid()
	if cfg.Store.Election != config.Alone {
		r.Bind = cfg.Store.Bind
	}
	own := strings.Join(os.Environ(), " ")
	for _, v := range slices.Concat(s.src.Environ, s.src.Options) {
		name, value, _ := strings.Cut(v, "=")
		// An empty variable counts as unset, and the file's place implies the directories of its installation.
		if !strings.HasPrefix(cfg.File, value) && value != cfg.DataDir && !(name == "ACTIVEMQ_CONF" && cfg.File != "" && isSameFile(value, filepath.Dir(cfg.File))) {
			if r.Inputs[name] = ""; os.Getenv(name) == "" && !(strings.HasPrefix(name, "-") && strings.Contains(own, name+"=")) {
				r.Inputs[name] = s.installed.settings
			}
		}
	}
	r.Conf, _ = filepath.Abs(cmp.Or(variable(s.src.Environ, "ACTIVEMQ_CONF"), filepath.Dir(cfg.File))) // fails only without a working directory
	for name := range strings.FieldsSeq(confInputs) {
		if os.Getenv(name[1:]) != "" {
			r.Inputs[name] = ""
		}
	}
	direct := os.Getenv("ACTIVEMQ_CONF")+os.Getenv("ACTIVEMQ_CONFIG_DIR") != ""
	if direct || !isSameFile(cfg.File, filepath.Join(variable(s.src.Environ, "ACTIVEMQ_HOME"), "conf", home.Configuration)) {
		if r.Inputs[ownFile] = ""; !direct && !s.named && os.Getenv("ACTIVEMQ_BASE") == "" {
			r.Inputs[ownFile] = s.installed.settings
		}
	}
	for name := range s.src.Define {
		r.Inputs["-D"+name] = ""
	}
	for name := range s.src.Flags {
		r.Inputs["--"+name] = ""
	}
	for _, k := range cfg.Report().Effective() {
		if k.From != "" {
			r.Values[k.Name] = k.Value
		}
	}
	for _, g := range safeguards(cfg, true) {
		r.Levels[g.name] = g.level
	}
	return r
}

// confInputs select the configuration directory. An installation gives these variables defaults, so the prefix $ marks
// those that the caller has set.
const confInputs = "$ACTIVEMQ_CONF $ACTIVEMQ_CONFIG_DIR $ACTIVEMQ_BASE $ACTIVEMQ_HOME"

// ownFile is recorded if any input keeps a node from falling back to the activemq.xml of its installation.
const ownFile = "--config"

func hasLogins(cfg *config.Config) bool { return cfg.Access != nil || cfg.Console.Users != nil }

// omitted returns the inputs that last has and r lacks, among the given alternatives. A key includes its flag and its
// variable. An input is not omitted if a new alternative replaces it, or if it was deleted from the settings file.
// A variable can be set although the record leaves it out as implied.
func (r startRecord) omitted(last startRecord, alternatives, settingsFile string) (missing []string) {
	names := strings.Fields(alternatives)
	for _, k := range config.Keys() {
		if slices.Contains(names, k.Name) {
			names = append(names, "--"+k.Flag, k.Env)
		}
	}
	for _, name := range names {
		origin, had := last.Inputs[name]
		if _, has := r.Inputs[name]; has && !had {
			return nil
		} else if had && !has && os.Getenv(name) == "" && (origin == "" || origin != settingsFile) {
			missing = append(missing, name)
		}
	}
	return missing
}

// A safeguard is a part of the effective configuration that a node must not lose by accident.
type safeguard struct {
	name   string
	level  int64  // higher is safer
	inputs string // the keys and variables that affect it; the file and its properties always do
}

// safeguards lists those that apply to cfg. Some justify keeping a node running, but not keeping it down.
func safeguards(cfg *config.Config, running bool) []safeguard {
	count := func(facts ...bool) int64 {
		return int64(len(slices.DeleteFunc(facts, func(f bool) bool { return !f })))
	}
	a, s, web := cfg.Access, cfg.Store, cfg.Console
	all := []safeguard{{"the logins", count(a != nil, a != nil && !a.Open()), "ACTIVEMQ_CONNECTION_USER"}, {"the permissions", count(a != nil && a.Permissions != nil), ""}}
	all = append(all, safeguard{"TLS", count(cfg.SSL != nil), ""}) // without the file, the connectors have other names
	for _, t := range cfg.Transports {
		all = append(all, safeguard{"TLS for " + t.Name, count(t.TLS != nil, t.TLS != nil && t.TLS.Need), strings.Replace(t.Scheme, "tcp", "openwire", 1) + ".bind"})
	}
	if len(web.Ports) > 0 {
		all = append(all, safeguard{"the console's restrictions", count(web.Users != nil || a != nil, web.Ports[0].TLS != nil,
			web.Policy != nil, web.Policy != nil && web.Policy.Jolokia != nil), "JOLOKIA_CONF -Djolokia.conf"})
	}
	if s.Election != config.Alone {
		all = append(all, safeguard{"TLS for replication", count(s.TLS, s.TLS && !s.PlainLinks), "store.bind store.plainLinks"})
	}
	if s.Election == config.ZooKeeper {
		all = append(all, safeguard{"TLS for ZooKeeper", count(s.ZK.Secure), "store.zkSecure -Dzookeeper.client.secure"})
	}
	if u := cfg.Usage; running {
		all = append(all, safeguard{"store.election", count(s.Election != config.Alone, s.Election == config.Peers || cfg.Report().From("store.zkAddress") != ""), "store.peers store.zkAddress"},
			safeguard{"usage.binTime", int64(u.BinTime), "usage.binTime"}, safeguard{"usage.binLimit", cmp.Or(u.BinLimit, u.Store/10), "usage.binLimit"})
	}
	return all
}

// checkOmitted returns an error if cfg, which s has loaded, loses a safeguard because it omits an input of the last start.
func (s *settings) checkOmitted(warnings io.Writer, cfg *config.Config, running bool) error {
	last, now := lastStart(cfg), s.record(cfg)
	omitted := func(inputs string) []string { return now.omitted(last, inputs, s.installed.settings) }
	var lost, causes, properties, file []string
	check := func(setting string, changed bool, inputs ...[]string) {
		if all := slices.Concat(inputs...); changed && len(all) > 0 {
			lost, causes = append(lost, setting), append(causes, all...)
		}
	}
	if last.File != "" && last.File != cfg.File && !s.named {
		file = []string{"--config " + last.File}
	}
	for _, spellings := range propertiesOf(cfg) {
		if names := omitted(spellings); len(names) > 0 {
			properties = append(properties, names[0])
			check("the logins or TLS settings of "+names[0], decidesAccess(s.src, cfg, names[0]), names[:1])
		}
	}
	for _, g := range safeguards(cfg, running) {
		check(g.name, g.level < last.Levels[g.name], omitted(g.inputs), properties, file)
	}
	if last.Data == now.Data && exists(filepath.Join(last.Store, storedir.Log)) && !exists(filepath.Join(now.Store, storedir.Log)) &&
		!exists(filepath.Join(now.Store, storedir.State)) && s.installed.hidden == nil { // address flags select another node on purpose
		const key = "store.directory"
		setting := "the store in " + last.Store
		check(setting, true, omitted(key), properties, file)
		check(setting, cfg.StoreIsRelative() && now.Values[key] != "" && now.Values[key] == last.Values[key], []string{"the working directory"})
	}
	unread := func(old string) bool {
		return !slices.ContainsFunc(now.Files, func(file string) bool { return isSameFile(old, file) })
	}
	otherLogins := slices.ContainsFunc(last.Files, unread)
	check("the logins of other files", otherLogins, omitted("-Djava.security.auth.login.config"), omitted("ACTIVEMQ_CONF"))
	otherLogins = otherLogins || file != nil && last.Levels["the logins"] > 0 && !isSameFile(last.File, cfg.File)
	check("the logins in "+last.Conf, lost == nil && otherLogins && exists(last.Conf) && !isSameFile(last.Conf, now.Conf), omitted(confInputs))
	check("the logins of "+last.File, lost == nil && otherLogins && omitted(ownFile) != nil, file)
	replaced := cfg.Console.Users == nil && cfg.Access != nil && variable(s.src.Environ, "ACTIVEMQ_CONNECTION_USER") == "" // by the file's users
	check("the console's logins", !replaced, omitted("ACTIVEMQ_WEB_USER ACTIVEMQ_WEB_ADMIN_NAME"))
	for _, key := range slices.Sorted(maps.Keys(last.Values)) {
		switch e := cfg.Store.Election; {
		case now.Values[key] == last.Values[key]:
		case e != config.Alone && (key == "store.securityToken" || key == "store.certificateName"),
			e == config.ZooKeeper && (key == "store.zkAddress" || key == "store.zkPath" || key == "store.zkPassword"):
			check(key, true, omitted(key), properties, file)
		case len(omitted(key)) > 0 && key != "broker.data":
			fmt.Fprintln(warnings, "warning: a flag or variable of the last start is omitted, which changes "+printable(key))
		}
	}
	if lost == nil {
		return nil
	}
	if !running && os.Getenv("KUBERNETES_SERVICE_HOST") != "" { // the chart checks upgrades, and a failing pod has no shell to delete the record
		fmt.Fprintln(warnings, "warning: this start loses settings, because the node last ran with "+printable(strings.Join(slices.Compact(lost), ", ")))
		return nil
	}
	return fmt.Errorf("this start would lose settings, because the node last ran with %s: repeat %s. To run without them, use quorate restart --force, or delete %s",
		printable(strings.Join(slices.Compact(lost), ", ")), printable(strings.Join(slices.Compact(slices.Sorted(slices.Values(causes))), ", ")), recordPath(cfg))
}

// propertyReference matches a name in a placeholder, a Spring expression or Jetty's XML.
var propertyReference = regexp.MustCompile(`(?:\$\{\s*|[\[(]'|(?:systemProperties|[eE]nvironment)\.|<(?:Env|\w*Property) name=")([\w.-]+)`)

// profileInputs select the <beans> that have a profileAttribute.
const profileInputs = "-Dspring.profiles.active SPRING_PROFILES_ACTIVE"

var (
	profileAttribute = regexp.MustCompile(`\sprofile\s*=`)
	xmlComment       = regexp.MustCompile(`(?s)<!--.*?-->`)
)

// propertiesOf returns, for each property that cfg may depend on, the inputs that can define it.
func propertiesOf(cfg *config.Config) []string {
	all := []string{"-Djavax.net.ssl.trustStore"}
	for _, file := range cfg.Report().Files() {
		if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() { // a pipe cannot be read twice
			continue
		}
		text, _ := os.ReadFile(file) // the loader has reported an error
		text = xmlComment.ReplaceAll(text, nil)
		if profileAttribute.Match(text) {
			all = append(all, profileInputs)
		}
		for _, m := range propertyReference.FindAllSubmatch(text, -1) {
			all = append(all, fmt.Sprintf("-D%s %[1]s %s", m[1], strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(string(m[1])))))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(all)))
}

// decidesAccess reports whether a property or variable affects the access rules of cfg. Its earlier value may be a
// password and is not recorded, so an arbitrary value takes its place.
func decidesAccess(src config.Sources, cfg *config.Config, input string) bool {
	if slices.Contains(strings.Fields(profileInputs), input) { // an arbitrary value selects nothing
		return hasLogins(cfg)
	}
	src.Define, src.Environ = maps.Clone(src.Define), append(slices.Clip(src.Environ), input+"=1")
	if name, ok := strings.CutPrefix(input, "-D"); ok {
		src.Define[name] = "1"
	}
	other, err := config.Locate(src)
	if err != nil {
		return false
	}
	vital := []string{"console.restrictions", "store.securityToken", "store.zkPassword"}
	if other.SSL != nil || slices.ContainsFunc(other.Report().Refused(), func(f config.Finding) bool { return certificateFile.MatchString(f.What + f.Reason) }) {
		vital = append(vital, "sslContext") // an invalid address also leaves no certificates
	}
	differ := func(a, b *access.Guard) bool { return a != nil && (b == nil || len(b.Changes(a)) > 0) }
	return differ(cfg.Access, other.Access) || differ(cfg.Console.Users, other.Console.Users) ||
		slices.ContainsFunc(config.Diff(other, cfg), func(c config.Change) bool { return slices.Contains(vital, c.Setting) })
}

var certificateFile = regexp.MustCompile(`keyStore|trustStore|crlPath`)
