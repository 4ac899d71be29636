package cli

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/cli/home"
	"github.com/quorate/quorate/internal/config"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// An omission is a flag, property or variable that the running node has, and that a restart does not repeat.
type omission struct {
	name    string
	restore func(*config.Sources)
}

// omissions compares the sources of the running node with those of a restart. Another value omits nothing.
func omissions(old, next config.Sources) (all []omission) {
	replaced := map[string]bool{} // a variable replaces the flag of its key
	for _, k := range config.Keys() {
		replaced[k.Flag] = k.Env != "" && variable(next.Environ, k.Env) != variable(old.Environ, k.Env) && variable(next.Environ, k.Env) != ""
	}
	for name, value := range old.Flags {
		if _, has := next.Flags[name]; !has && !replaced[name] {
			all = append(all, omission{"--" + name, func(s *config.Sources) { s.Flags[name] = value }})
		}
	}
	own, _ := home.Options(os.Environ()) // an option of the settings file is a default, which replaces nothing
	defined := func(name string) bool {
		_, has := next.Define[name]
		option := "-D" + name
		return has || variable(own, option) != "" && variable(next.Options, option) != variable(old.Options, option) ||
			variable(next.Environ, name) != "" && variable(old.Environ, name) == ""
	}
	for name, value := range old.Define {
		if !defined(name) {
			all = append(all, omission{"-D" + name, func(s *config.Sources) { s.Define[name] = value }})
		}
	}
	for _, option := range old.Options {
		if name, _, _ := strings.Cut(option, "="); strings.HasPrefix(name, "-D") && !defined(name[2:]) {
			all = append(all, omission{name, func(s *config.Sources) { s.Options = append(s.Options, option) }})
		}
	}
	for _, v := range old.Environ {
		// The installation gives some variables a default, which replaces nothing.
		if name, _, _ := strings.Cut(v, "="); os.Getenv(name) == "" && variable(old.Environ, name) != variable(next.Environ, name) {
			all = append(all, omission{name, func(s *config.Sources) { s.Environ = append(s.Environ, v) }})
		}
	}
	return all
}

// restored loads src as if it repeated the omitted inputs.
func restored(src config.Sources, omitted []omission) (*config.Config, error) {
	src.Flags, src.Define = maps.Clone(src.Flags), maps.Clone(src.Define)
	src.Environ, src.Options = slices.Clone(src.Environ), slices.Clone(src.Options)
	for _, o := range omitted {
		o.restore(&src)
	}
	return config.Locate(src)
}

// checkOmitted returns an error if src loses a safeguard because it omits an input of the running node.
// It reads today's files with and without the omitted inputs, so an edit makes no difference.
func checkOmitted(warnings io.Writer, old, src config.Sources) error {
	next, err := config.Locate(src)
	if err != nil {
		return err
	}
	omitted := omissions(old, src)
	kept, err := restored(src, omitted)
	if err != nil {
		return fmt.Errorf("the configuration is invalid with the flags and variables of the running node, so the restart needs --force: %w", err)
	}
	lost := lostSafeguards(kept, next)
	if len(lost) == 0 {
		for _, c := range config.Diff(kept, next) {
			if c.Action == config.Changed || c.Setting == "" { // an added element gets one warning, not one for each setting
				fmt.Fprintln(warnings, "warning: a flag or variable of the running node is omitted, which changes "+printable(joined(" ", c.Element, c.Setting)))
			}
		}
		return nil
	}
	var causes []string
	for i, o := range omitted {
		if without, err := restored(src, slices.Delete(slices.Clone(omitted), i, i+1)); err != nil || len(lostSafeguards(kept, without)) > 0 {
			causes = append(causes, o.name)
		}
	}
	slices.Sort(causes)
	return fmt.Errorf("the restart omits flags or variables of the running node, which changes %s: repeat %s, or add --force",
		printable(strings.Join(lost, ", ")), cmp.Or(printable(strings.Join(slices.Compact(causes), ", ")), "them"))
}

// lostSafeguards names the safeguards that are weaker in next, and the credentials that differ.
func lostSafeguards(kept, next *config.Config) []string {
	lost := weakened(safeguards(kept), safeguards(next))
	differ := func(a, b *access.Guard) bool {
		if a == nil { // its files may be unreadable here, for example if their paths are relative
			return b != nil && len(kept.Report().Refused()) > 0
		}
		return b == nil || len(b.Changes(a)) > 0
	}
	if differ(kept.Access, next.Access) {
		lost = append(lost, logins)
	}
	if differ(kept.Console.Users, next.Console.Users) {
		lost = append(lost, "the console's logins")
	}
	if tlsFiles(kept) != tlsFiles(next) {
		lost = append(lost, "sslContext")
	}
	credentials := []string{"console.restrictions"}
	if next.Store.Election != config.Alone {
		credentials = append(credentials, "store.securityToken", "store.certificateName")
	}
	if next.Store.Election == config.ZooKeeper {
		credentials = append(credentials, "store.zkAddress", "store.zkPath", "store.zkPassword")
	}
	for _, c := range config.Diff(kept, next) {
		if slices.Contains(credentials, c.Setting) {
			lost = append(lost, c.Setting)
		}
	}
	slices.Sort(lost)
	return slices.Compact(lost)
}

// tlsFiles returns the settings of the sslContext. An installation is often reached through a link, so it resolves the paths.
func tlsFiles(cfg *config.Config) (s sslcontext.Settings) {
	if cfg.SSL != nil {
		s = cfg.SSL.Settings()
	}
	for _, path := range []*string{&s.KeyStore.Path, &s.TrustStore.Path, &s.Revoked} {
		if abs, err := filepath.Abs(*path); err == nil && *path != "" {
			resolved, _ := filepath.EvalSymlinks(abs)
			*path = cmp.Or(resolved, abs)
		}
	}
	return s
}
