package config

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// fileLineStride separates the line numbers of different files: line n of the i-th imported file is
// i*fileLineStride+n. No file has that many lines.
const fileLineStride = maxFileSize + 1

// maxImports limits the number of files in a configuration.
const maxImports = 100

// imports adds the contents of imported files and of active nested <beans> to the children of root,
// as Spring does.
func (l *loader) imports(root *element, dir string) {
	if l.importedBy == nil {
		l.importedBy, l.importErrors, l.unreadImports = map[*element]*element{}, map[*element]error{}, map[*element]bool{}
	}
	inheritAutowiring(root)
	var all []*element
	for _, e := range root.children {
		all = append(all, e)
		switch e.name {
		case "bean":
			l.refuseStrayJettyBean(e)
			if l.jetty != nil && restrictsConsoleHost(e) { // it replaces the imported address
				l.addJettyFile(e, &element{children: []*element{e}}, dir)
			} else if restrictsConsoleHost(e) {
				l.earlyPorts = append(l.earlyPorts, jettyFile{e, &element{children: []*element{e}}, true})
			}
		case "import":
			all = append(all, l.imported(e, dir)...)
		case "beans":
			if l.active(e.attr("profile")) {
				l.warnOfNesting(e)
				l.imports(e, dir)
				all = append(all[:len(all)-1], e.children...)
			}
		}
	}
	root.children = all
}

// imported reads the file that an <import> names. Its beans take effect only if they are
// referenced. Unreferenced beans are not reported.
func (l *loader) imported(e *element, dir string) []*element {
	root, path, err := l.importFile(e.attr("resource"), dir)
	if err != nil {
		l.importErrors[e] = err
		if !namesJetty(e) && !errors.Is(err, errUnrelated) {
			l.props.unread = clip(e.attr("resource")) // the file may have a configurer
			l.unreadImports[e] = true
		}
		return nil
	}
	if isJettyFile(root) || namesJetty(e) && !hasBroker(root) {
		l.addJettyFile(e, root, filepath.Dir(path))
		return nil
	}
	if profile := root.attr("profile"); !l.active(profile) {
		l.importErrors[e] = fmt.Errorf("its profile %q is not active; select profiles with -Dspring.profiles.active=…", clip(profile))
		return nil
	}
	l.imports(root, filepath.Dir(path))
	for _, c := range root.children {
		if l.importedBy[c] == nil {
			l.importedBy[c] = e
		}
	}
	return root.children
}

var (
	errNoFiles     = errors.New("an in-memory document cannot import files")
	errWildcard    = errors.New("wildcards are not supported: name each file")
	errUnrelated   = errors.New("wildcards are not supported, and the matching files do not configure the broker")
	errConsoleFile = errors.New("the file may restrict access to the console")
)

// checkWildcard returns errWildcard if path is a pattern for which Spring would read files.
func checkWildcard(path string) error {
	matches, _ := filepath.Glob(path) // a malformed pattern matches nothing
	if strings.Contains(path, "**") || len(matches) > 0 && strings.ContainsAny(path, "*?") {
		return errWildcard
	}
	return nil
}

// brokerClass matches the classes of beans that can change the broker or its console.
var brokerClass = regexp.MustCompile(`\.jetty\.|\.beans\.factory\.|^org\.jasypt\.|\.activemq\.(broker|command|network|plugin|security|shiro|store|usage|web)\.|SslContext`)

// matchesOnlyUnrelated reports whether the files that match a pattern have only Camel routes and beans of clients.
func matchesOnlyUnrelated(pattern string) bool {
	related := func(e *element) bool {
		if class := e.attr("class"); e.name == "bean" {
			return class == "" || isConfigurer(e) || brokerClass.MatchString(class) || securityName.MatchString(class)
		}
		return !slices.Contains([]string{"camelContext", "routeContext", "description"}, e.name)
	}
	matches, _ := filepath.Glob(pattern) // a malformed pattern matches nothing
	return !strings.Contains(pattern, "**") && !slices.ContainsFunc(matches, func(path string) bool {
		data, _ := readFile(path) // parseTree refuses an incomplete file
		root, err := parseTree(data)
		return err != nil || root.name != "beans" || slices.ContainsFunc(root.children, related)
	})
}

// importData reads an imported file. ActiveMQ resolves its name without Spring's Environment.
func (l *loader) importData(resource, dir string) (path string, data []byte, err error) {
	if path, err = l.props.expand(strings.TrimSpace(resource)); err != nil {
		return "", nil, err
	}
	switch rest, onClassPath := strings.CutPrefix(strings.Replace(path, "classpath*:", classPath, 1), classPath); {
	case l.src.document != nil: // an in-memory test document cannot refer to files
		return "", nil, errNoFiles
	case onClassPath:
		path = filepath.Join(l.props.builtin["activemq.conf"], rest)
	case strings.HasPrefix(path, "file:") || filepath.IsAbs(path):
		path = FilePath(path)
	default:
		path = filepath.Join(dir, path)
	}
	if data, err = readFile(path); err != nil {
		l.target.access.missing = append(l.target.access.missing, path)
		if err = cmp.Or(checkWildcard(path), err); errors.Is(err, errWildcard) && matchesOnlyUnrelated(path) {
			err = errUnrelated
		}
	}
	return path, data, err
}

func (l *loader) importFile(resource, dir string) (*element, string, error) {
	path, data, err := l.importData(resource, dir)
	if err != nil {
		return nil, "", err
	}
	if len(l.report.imported) >= maxImports {
		return nil, "", fmt.Errorf("more than %d files are imported", maxImports)
	}
	l.report.imported = append(l.report.imported, filepath.Base(path))
	l.target.access.files = append(l.target.access.files, path) // the file may define users
	root, err := l.parse(data, len(l.report.imported)*fileLineStride)
	if err != nil {
		if bytes.Contains(data, []byte("org.eclipse.jetty.")) {
			err = fmt.Errorf("%w; %w", err, errConsoleFile)
		}
		return nil, "", fmt.Errorf("%s: %w", path, err)
	}
	l.normalizeCase(&element{children: []*element{root}}, "")
	if root.name != "beans" {
		root = &element{name: "beans", line: root.line, children: []*element{root}}
	}
	return root, path, nil
}

// readFile reads at most maxFileSize+1 bytes, so that the caller can detect an oversized file.
func readFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxFileSize+1))
}

// parse parses an XML document. It adds the offset before to all line numbers; see fileLineStride.
func (l *loader) parse(data []byte, before int) (*element, error) {
	root, err := parseTree(data)
	if err != nil {
		return nil, err
	}
	root.shiftLines(before)
	if set := misdeclaredCharset(data); set != "" {
		l.report.add(Finding{Line: before + 1, What: fmt.Sprintf("encoding=%q", set), Warning: true,
			Reason: "the file looks like UTF-8, so non-ASCII characters are decoded incorrectly, as in ActiveMQ"})
	}
	return root, nil
}

// shiftLines adds lines to the line numbers of an element and its descendants.
func (e *element) shiftLines(lines int) {
	e.line += lines
	for i := range e.attrs {
		e.attrs[i].line += lines
	}
	for _, c := range e.children {
		c.shiftLines(lines)
	}
}

// springNames splits a list of profiles or bean names.
func springNames(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(",; ", r) })
}

// active reports whether a Spring profile is active. The empty profile is always active.
func (l *loader) active(profile string) bool {
	names := springNames(profile)
	if len(names) == 0 {
		return true
	}
	defer l.props.enterEnvironment()()
	chosen, _ := l.props.lookup("spring.profiles.active")
	if variable, _ := l.env("SPRING_PROFILES_ACTIVE"); chosen == "" {
		chosen = variable
	}
	fallback, _ := l.props.lookup("spring.profiles.default")
	if strings.ContainsAny(profile, "&|()") || strings.Contains(cmp.Or(chosen, fallback), "${") {
		what := fmt.Sprintf("profile %q", clip(profile))
		if !slices.ContainsFunc(l.report.Findings, func(f Finding) bool { return f.What == what }) {
			l.report.add(Finding{What: what, Verdict: Refused, Reason: "expressions and placeholders are not supported in profiles or in their selection: list the names"})
		}
	}
	active := springNames(cmp.Or(chosen, fallback, "default"))
	return slices.ContainsFunc(names, func(n string) bool {
		bare, not := strings.CutPrefix(n, "!")
		return slices.Contains(active, bare) != not
	})
}

// warnOfNesting reports an active nested <beans>. Spring reads such an element, but ActiveMQ's XBean reader skips it.
func (l *loader) warnOfNesting(e *element) {
	l.report.add(Finding{Line: e.line, What: "<beans>", Warning: true, Reason: "its beans apply, although a standalone ActiveMQ skips nested <beans>: check them"})
}

func (l *loader) reportInactive(e *element) {
	l.finding(e, Ignored, fmt.Sprintf("the profile %q is not active; select profiles with -Dspring.profiles.active=…", clip(e.attr("profile"))))
}

// importFinding reports the result of an <import>.
func (l *loader) importFinding(e *element) {
	err := l.importErrors[e]
	switch {
	case isBrokenJettyFile(e, err), errors.Is(err, errConsoleFile), errors.Is(err, errWildcard):
		l.finding(e, Refused, err.Error())
	case l.importsJetty(e):
		if l.jetty.interpret(); len(l.jetty.objects) == 0 {
			l.finding(e, Ignored, "it defines no bean, so the console port stays closed unless --console is given")
		} else {
			l.finding(e, Honoured, "")
		}
	case err != nil:
		l.finding(e, Ignored, "not read: "+err.Error())
		l.report.Findings[len(l.report.Findings)-1].cause = true
	case l.importUsed(e):
		l.finding(e, Honoured, "")
	default:
		l.finding(e, Ignored, "the broker uses nothing from this file")
	}
}

// importUsed reports whether the broker uses anything from an imported file.
func (l *loader) importUsed(e *element) bool {
	for c, by := range l.importedBy {
		if by == e && (c.name == pathBroker || l.importsJetty(c) || isConfigurer(c) || l.beansUsed[c] || c.name == "import" && l.importUsed(c)) {
			return true
		}
	}
	return false
}

// missingBrokerHint returns the likely reason why a file has no <broker>, as a suffix for the
// error.
func (l *loader) missingBrokerHint(root *element) string {
	for _, c := range root.children {
		switch {
		case c.name == "import" && l.importErrors[c] != nil:
			return fmt.Sprintf(": line %d imports %s, which is not read: %v", c.line%fileLineStride, clip(c.attr("resource")), l.importErrors[c])
		case c.name == "beans":
			return fmt.Sprintf(": the nested <beans> of line %d are not read, because the profile %q is not active: set -Dspring.profiles.active=%[2]s, or move the broker out of the profile", c.line%fileLineStride, clip(c.attr("profile")))
		case strings.HasSuffix(c.attr("class"), ".BrokerService"):
			return fmt.Sprintf(": write the <bean> of line %d as <broker>", c.line%fileLineStride)
		}
	}
	return ""
}

// line formats a line number for use in a sentence.
func (r *Report) line(n int) string {
	text := fmt.Sprintf("line %d", n%fileLineStride)
	if file := n / fileLineStride; file > 0 && file <= len(r.imported) {
		text += " of " + r.imported[file-1]
	}
	return text
}

// At formats a line number as "activemq.xml:12". For a line of an imported file, it uses that
// file's name; see fileLineStride.
func (r *Report) At(line int) string {
	file := filepath.Base(r.File)
	if n := line / fileLineStride; n > 0 && n <= len(r.imported) {
		file = r.imported[n-1]
	}
	return fmt.Sprintf("%s:%d", file, line%fileLineStride)
}
