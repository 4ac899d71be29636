package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/base/java"
)

// isConfigurer reports whether a bean replaces placeholders.
func isConfigurer(e *element) bool {
	return e.name == "property-placeholder" || e.name == "bean" && strings.Contains(e.attr("class"), "PlaceholderConfigurer") ||
		e.name == "bean" && strings.Contains(e.attr("class"), "PropertySourcesPlaceholder")
}

// hasOwnProperties reports whether e is a configurer that may supply more than the environment does.
func hasOwnProperties(e *element) bool {
	supplies := func(c *element) bool { return !configurerOption.MatchString(c.attr("name")) }
	return isConfigurer(e) && (slices.ContainsFunc(e.children, supplies) || e.attr("location")+e.attr("properties-ref") != "")
}

var foreignConfigurer = regexp.MustCompile(`(?i)property-placeholder$|(placeholder|propert)\w*configurer$`)

// mayBeConfigurer also accepts a bean of another class, or with an unknown parent, that seems to replace placeholders.
func mayBeConfigurer(e *element) bool {
	namesSource := func(c *element) bool { return propertySource.MatchString(c.attr("name")) }
	unknownClass := e.attr("parent") != "" && e.attr("class") == ""
	return isConfigurer(e) || foreignConfigurer.MatchString(e.name+e.attr("class")) || unknownClass && slices.ContainsFunc(e.children, namesSource)
}

// configurers reads the placeholder configurers that Spring runs, and sorts them into its order.
func (l *loader) configurers(root *element) {
	for i, e := range root.children {
		e = l.withParents(e)
		replaces := func(later *element) bool { return beanID(e) != "" && beanID(later) == beanID(e) }
		if mayBeConfigurer(e) && e.attr("abstract") != "true" && !slices.ContainsFunc(root.children[i+1:], replaces) {
			l.readConfigurer(e)
		}
	}
	slices.SortStableFunc(l.props.configurers, func(a, b *configurer) int { return cmp.Compare(a.order, b.order) })
}

// withParents returns e with the class and the properties that it inherits. The result has a parent only if that bean is unknown.
func (l *loader) withParents(e *element) *element {
	for i := 0; i < maxDepth && l.beansByID[e.attr("parent")] != nil; i++ { // parents may form a cycle
		parent := l.beansByID[e.attr("parent")]
		own := slices.DeleteFunc(slices.Clone(e.attrs), func(a attribute) bool { return a.name == "parent" })
		attrs := slices.DeleteFunc(slices.Clone(parent.attrs), func(a attribute) bool { return a.name == "id" || a.name == "name" || a.name == "abstract" })
		children := slices.DeleteFunc(slices.Clone(parent.children), func(p *element) bool {
			return slices.ContainsFunc(e.children, func(c *element) bool { // location also replaces locations
				return c.name == p.name && strings.TrimSuffix(c.attr("name"), "s") == strings.TrimSuffix(p.attr("name"), "s")
			})
		})
		e = &element{name: e.name, line: e.line, attrs: append(own, attrs...), children: append(children, e.children...)}
	}
	return e
}

// newConfigurer returns a configurer with the options of e, and without properties.
func (l *loader) newConfigurer(e *element) *configurer {
	c := &configurer{propertySet: newPropertySet(e), at: l.report.line(e.line), null: setting(e, "nullvalue"), order: math.MaxInt32}
	if order, err := strconv.Atoi(setting(e, "order")); err == nil {
		c.order = order
	}
	mode := strings.ToUpper(setting(e, "systempropertiesmode") + setting(e, "systempropertiesmodename"))
	c.relaxed = strings.Contains(e.attr("class"), "PropertySourcesPlaceholder") ||
		e.name == "property-placeholder" && (mode == "" || mode == "ENVIRONMENT")
	c.environFirst = c.relaxed && !c.localFirst || !c.relaxed && (mode == "2" || strings.HasSuffix(mode, "OVERRIDE"))
	c.noSystem = mode == "0" || strings.HasSuffix(mode, "NEVER")
	searches, _ := parseBool(cmp.Or(setting(e, "searchsystemenvironment"), "true"))
	c.noEnviron = c.noSystem || !searches
	c.unknown = !isConfigurer(e) || !l.hasKnownSyntax(e)
	c.knownFiles = l.hasKnownFiles(e)
	return c
}

// readConfigurer adds a configurer with its property files and its inline properties.
func (l *loader) readConfigurer(e *element) {
	p, c := l.props, l.newConfigurer(e)
	p.configurers, p.relaxed = append(p.configurers, c), p.relaxed || c.relaxed
	if isConfigurer(e) {
		l.finding(e, Mapped, "property files are read; environment variables and -D options also apply")
	}
	if e.name == "property-placeholder" {
		l.locations(e, e.attr("location"), c.propertySet)
		l.propertiesBean(e, e.attr("properties-ref"), c.propertySet)
		return
	}
	l.configurerParts(e, c.propertySet)
	for _, child := range e.children {
		if name := child.attr("name"); child.name == "property" && !propertySource.MatchString(name) && !configurerOption.MatchString(name) {
			p.unread = "the configurer's " + clip(name)
		}
	}
}

// These are the known properties of a configurer. Any other property may supply values.
var (
	propertySource   = regexp.MustCompile(`^(location|properties)`)
	configurerOption = regexp.MustCompile(`^(ignore.*|systemPropertiesMode.*|searchSystemEnvironment|localOverride|order|fileEncoding|trimValues|nullValue)$`)
)

// plainName returns the same text for local-override and localOverride.
func plainName(name string) string { return strings.ToLower(strings.ReplaceAll(name, "-", "")) }

// setting returns the attribute or property of e that has a plainName.
func setting(e *element, name string) string {
	for _, a := range e.attrs {
		if plainName(a.name) == name {
			return a.value
		}
	}
	for _, c := range e.children {
		if plainName(c.attr("name")) == name {
			return beanProperty(e, c.attr("name"))
		}
	}
	return ""
}

// newPropertySet returns an empty set with the options of a configurer or a properties bean.
func newPropertySet(e *element) *propertySet {
	s := &propertySet{files: map[string]string{}, local: map[string]string{}}
	s.localFirst, _ = parseBool(setting(e, "localoverride"))        // the default is false
	s.optional, _ = parseBool(setting(e, "ignoreresourcenotfound")) // the default is false
	return s
}

// configurerParts reads the properties of a configurer or a properties bean recursively.
func (l *loader) configurerParts(e *element, into *propertySet) {
	name, value := e.attr("name"), e.attr("value")
	switch {
	case isPropertiesBean(e):
		maps.Copy(into.local, l.beanValues(e))
		return
	case name == "properties" && len(e.children) == 1 && e.children[0].name == "value":
		parseProperties(string(e.children[0].text), into.local)
		return
	case e.name == "property" && value != "" && strings.HasPrefix(name, "location"):
		l.locations(e, value, into)
	case e.name == "property" && strings.HasPrefix(name, "properties") || e.name == "ref":
		parseProperties(value, into.local)
		l.propertiesBean(e, cmp.Or(e.attr("ref"), e.attr("bean")), into)
	case e.name == "property" && slices.Contains([]string{"placeholderPrefix", "placeholderSuffix", "valueSeparator"}, name):
		l.report.add(Finding{Line: e.line, What: "property " + name, Verdict: Refused, Reason: "custom placeholder syntax is not supported: write ${name:default}"})
	case e.name == "property" && configurerOption.MatchString(name):
		return
	case e.name == "entry":
		into.local[e.attr("key")] = cmp.Or(value, childText(e, "value"))
		return
	case e.name == "value" && len(e.children) == 0:
		if text := strings.TrimSpace(string(e.text)); strings.Contains(text, "=") {
			parseProperties(text, into.local)
		} else {
			l.locations(e, text, into)
		}
	case e.name == "prop":
		into.local[e.attr("key")] = strings.TrimSpace(string(e.text))
	}
	for _, c := range e.children {
		l.configurerParts(c, into)
	}
}

// propertiesBean reads the properties of a referenced bean. They have the same precedence as the
// configurer's inline properties.
func (l *loader) propertiesBean(e *element, id string, into *propertySet) {
	bean := l.beansByID[id]
	if id == "" || bean != nil && !l.use(bean) {
		return
	}
	if bean == nil {
		l.report.add(Finding{Line: e.line, What: fmt.Sprintf("properties %q", clip(id)), Verdict: Ignored, Reason: "there is no such bean", cause: true})
		l.props.unread = "the bean " + clip(id)
		return
	}
	maps.Copy(into.local, l.beanValues(bean))
}

// beanValues reads the properties of a bean.
func (l *loader) beanValues(bean *element) map[string]string {
	own := newPropertySet(bean)
	l.locations(bean, bean.attr("location"), own)
	for _, c := range bean.children {
		l.configurerParts(c, own)
	}
	return own.values()
}

func isPropertiesBean(e *element) bool {
	return e.name == "properties" || strings.HasSuffix(e.attr("class"), "PropertiesFactoryBean")
}

// locations reads a list of property files. Later files override earlier ones.
func (l *loader) locations(e *element, list string, into *propertySet) {
	defer l.props.enterEnvironment()()
	for _, location := range parseList(list) {
		f := Finding{Line: e.line, What: fmt.Sprintf("property file %q", clip(location))}
		path, err := l.props.expand(location)
		if l.src.document != nil { // an in-memory test document cannot refer to files
			continue
		}
		if err == nil {
			err = l.readLocation(path, into.files)
		}
		if err != nil {
			f.Verdict, f.Reason, f.cause = Ignored, "not read: "+err.Error(), true
			absent := path == "" || path == "file:" || errors.Is(err, fs.ErrNotExist)
			if p := l.props; !into.optional || !absent || strings.HasPrefix(path, "http") { // Spring can read a URL
				source := &p.unread
				if errors.Is(err, fs.ErrNotExist) && strings.HasSuffix(path, "credentials.properties") { // activemq.xml is often copied without it
					source = &p.credentials
				}
				*source = clip(location)
				p.noteReplaceable(into)
			}
		}
		if errors.Is(err, errWildcard) || errors.Is(err, java.ErrEncoding) { // ActiveMQ would read these files
			f.Verdict = Refused
		}
		l.report.add(f)
	}
}

// readLocation reads a property file. A location without "file:" is on Java's class path, which
// contains the configuration directory.
func (l *loader) readLocation(path string, into map[string]string) error {
	rest, onClassPath := strings.CutPrefix(strings.Replace(path, "classpath*:", "classpath:", 1), "classpath:")
	if strings.HasPrefix(path, "file:") || !onClassPath && filepath.IsAbs(path) {
		return l.readProperties(FilePath(path), into)
	}
	err := l.readProperties(filepath.Join(l.props.builtin["activemq.conf"], rest), into)
	if errors.Is(err, fs.ErrNotExist) && !onClassPath && l.readProperties(path, into) == nil {
		return nil // the file is in the working directory
	}
	return err
}

// readProperties reads a property file. The file may contain passwords, so it is recorded for
// Config.AccessFiles.
func (l *loader) readProperties(path string, into map[string]string) error {
	a := &l.target.access
	if err := readProperties(path, into); err != nil {
		a.missing = append(a.missing, path)
		return cmp.Or(checkWildcard(path), err)
	}
	a.files = append(a.files, path)
	return nil
}
