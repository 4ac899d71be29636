package config

import (
	"cmp"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/java"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// environmentFiles matches the files from which the packages' services take their variables.
const environmentFiles = "/etc/default/quorate*"

var (
	comment = regexp.MustCompile(`(?s:<!--.*?-->)|(?ms:^\s*/\*.*?\*/)|(?m:^\s*(#|//).*$)`)
	// namedValues match a name with its value: a Spring property, and an attribute, an option or a line of a property file.
	namedValues = []*regexp.Regexp{
		regexp.MustCompile(`name="([\w.]+)"\s+value="([^"]*)"`),
		regexp.MustCompile(`([\w.\-]+)[ \t]*=[ \t]*["']?([^\s"'&;?]*)`),
	}
	// heldSecret matches the names whose value is itself a secret, unlike passwordEnvName or hashPasswords.
	heldSecret = regexp.MustCompile(`(?i)(password|passphrase|secret|token)$`)
)

// ExposedSecrets returns the files that hold a private key, the security token or a password, and that every user of the
// machine can read. more names further secret files. The result is empty on Windows and in a Kubernetes pod, where a file's mode
// says nothing about that.
func (c *Config) ExposedSecrets(more ...string) (exposed []string) {
	isImageInPod := os.Getenv("KUBERNETES_SERVICE_HOST") != "" && os.Getenv("ACTIVEMQ_INSTALL_PATH") != ""
	if isImageInPod || runtime.GOOS == "windows" {
		return nil
	}
	secret, read := slices.Concat(more, c.keyStores()), append(c.Report().Files(), c.AccessFiles...)
	read = append(read, c.File)
	others, _ := filepath.Glob(environmentFiles) // the pattern is valid
	for _, f := range c.Report().ConfFiles() {
		others = append(others, filepath.Join(c.Report().conf, f.Name))
	}
	read = slices.DeleteFunc(read, func(path string) bool { return !isRegular(path) })
	placeholders := map[string]bool{} // those that stand for secrets
	for _, path := range read {
		for _, value := range secretsIn(textOf(path), nil) {
			if name, ok := strings.CutPrefix(value, "${"); ok {
				placeholders[strings.TrimSuffix(name, "}")] = true
			}
		}
	}
	for _, path := range slices.Concat(secret, read, others) {
		if path == "" || !readableByAll(path) {
			continue
		}
		text := textOf(path)
		hasPassword := slices.Contains(read, path) && (slices.ContainsFunc(secretsIn(text, placeholders), isLiteral) || c.listsPasswords(path, text))
		if slices.Contains(secret, path) || hasPassword || c.hasKeyOrToken(text) {
			abs, _ := filepath.Abs(path) // fails only without a working directory
			exposed = append(exposed, cmp.Or(abs, path))
		}
	}
	slices.Sort(exposed)
	return slices.Compact(exposed)
}

// keyStores returns the paths of the stores that have private keys.
func (c *Config) keyStores() (paths []string) {
	contexts := []*sslcontext.Context{c.SSL, c.Store.ZK.SSL}
	for _, p := range c.Console.Ports {
		contexts = append(contexts, p.TLS)
	}
	for _, context := range contexts {
		if context != nil {
			paths = append(paths, context.Settings().KeyStore.Path)
		}
	}
	for _, n := range c.Networks {
		paths = append(paths, n.Stores.KeyStore.Path)
	}
	return paths
}

// readableByAll reports whether the modes of a regular file and of its directories let every user read it.
func readableByAll(path string) bool {
	path, err := filepath.Abs(path)
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if info, statErr := os.Stat(path); cmp.Or(err, statErr) != nil || info.Mode()&(fs.ModeType|0o004) != 0o004 {
		return false
	}
	for dir := filepath.Dir(path); dir != path; path, dir = dir, filepath.Dir(dir) {
		if info, err := os.Stat(dir); err != nil || info.Mode()&0o001 == 0 {
			return false
		}
	}
	return true
}

func isRegular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// textOf returns the beginning of a file, or as much as can be read.
func textOf(path string) string {
	f, err := os.Open(filepath.Clean(path))
	if err != nil {
		return ""
	}
	defer f.Close()
	data, _ := io.ReadAll(io.LimitReader(f, maxPropertyFile))
	return string(data)
}

func (c *Config) hasKeyOrToken(text string) bool {
	const shortestToken = 8 // a shorter one may occur by chance
	token := c.Store.SecurityToken
	return strings.Contains(text, "PRIVATE KEY-----") || len(token) >= shortestToken && strings.Contains(text, token)
}

// secretsIn returns the values that text gives to names such as password, and to the further names.
func secretsIn(text string, further map[string]bool) (values []string) {
	text = comment.ReplaceAllString(text, "")
	for _, pattern := range namedValues {
		for _, m := range pattern.FindAllStringSubmatch(text, -1) {
			if heldSecret.MatchString(m[1]) || further[m[1]] {
				values = append(values, m[2])
			}
		}
	}
	return values
}

// isLiteral reports whether a value is neither a switch, nor a placeholder, nor encrypted.
func isLiteral(value string) bool {
	stands := func(prefix string) bool { return strings.HasPrefix(value, prefix) }
	return !slices.Contains([]string{"", "true", "false"}, value) && !slices.ContainsFunc([]string{"${", "#{", "ENC("}, stands)
}

// listsPasswords reports whether a property file gives a password, or its hash, to a user of the broker or the console.
func (c *Config) listsPasswords(path, text string) bool {
	if strings.Contains(filepath.Base(path), "group") { // a group may have the name of a user
		return false
	}
	users := map[string]bool{}
	for _, g := range []*access.Guard{c.Access, c.Console.Users} {
		if g != nil {
			for _, id := range g.Users() {
				users[id.User] = true
			}
		}
	}
	return slices.ContainsFunc(java.ParseProperties(text), func(p java.Property) bool {
		isSubject := strings.Contains(p.Value, "CN=") // of a login by certificate
		return users[p.Name] && isLiteral(p.Value) && !isSubject
	})
}
