package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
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

// configurers reads all placeholder configurers into one set of properties, in which a later value
// replaces an earlier one.
func (l *loader) configurers(root *element) {
	for _, e := range root.children {
		if isConfigurer(e) {
			l.configurer(e)
		}
	}
	l.props.singles = l.singleConfigurers(root.children)
}

// configured returns the properties of the configurers.
func (p *placeholders) configured() map[string]string {
	low, high := p.local, p.files
	if p.localFirst {
		low, high = high, low
	}
	all := maps.Clone(low)
	maps.Copy(all, high)
	return all
}

// configurer reads a placeholder configurer bean: its source precedence, its property files and its
// inline properties.
func (l *loader) configurer(e *element) {
	p := l.props
	l.finding(e, Mapped, "property files are read; environment variables and -D options also apply")
	p.optional = allowsMissingFiles(e)
	defer func() { p.optional = false }()
	if e.name == "property-placeholder" {
		mode := strings.ToUpper(e.attr("system-properties-mode"))
		p.environFirst = mode == "" || mode == "ENVIRONMENT" || mode == "OVERRIDE"
		p.relaxed = p.relaxed || mode == "" || mode == "ENVIRONMENT"
		p.localFirst = e.attr("local-override") == "true"
		l.locations(e, e.attr("location"))
		l.propertiesBean(e, e.attr("properties-ref"))
		return
	}
	if strings.Contains(e.attr("class"), "PropertySourcesPlaceholder") {
		p.environFirst, p.relaxed = true, true
	}
	l.configurerParts(e)
	for _, c := range e.children {
		if name := c.attr("name"); c.name == "property" && !propertySource.MatchString(name) && !configurerOption.MatchString(name) {
			p.unread = "the configurer's " + clip(name)
		}
	}
}

// These are the known properties of a configurer. Any other property may supply values.
var (
	propertySource   = regexp.MustCompile(`^(location|properties)`)
	configurerOption = regexp.MustCompile(`^(ignore.*|systemPropertiesMode.*|searchSystemEnvironment|localOverride|order|fileEncoding|trimValues|nullValue)$`)
)

func allowsMissingFiles(bean *element) bool {
	allows, _ := parseBool(bean.attr("ignore-resource-not-found") + beanProperty(bean, "ignoreResourceNotFound")) // the default is false
	return allows
}

// configurerParts reads the properties of a configurer bean recursively.
func (l *loader) configurerParts(e *element) {
	value := e.attr("value")
	switch {
	case l.exact && isPropertiesBean(e):
		l.propertiesInto(e, l.props.local)
		return
	case l.exact && e.attr("name") == "properties" && len(e.children) == 1 && e.children[0].name == "value":
		parseProperties(string(e.children[0].text), l.props.local)
		return
	case e.name == "property" && value != "" && strings.HasPrefix(e.attr("name"), "location"):
		l.locations(e, value)
	case e.name == "property" && strings.HasPrefix(e.attr("name"), "properties") || e.name == "ref":
		parseProperties(value, l.props.local)
		l.propertiesBean(e, cmp.Or(e.attr("ref"), e.attr("bean")))
	case e.name == "property" && slices.Contains([]string{"placeholderPrefix", "placeholderSuffix", "valueSeparator"}, e.attr("name")):
		l.report.add(Finding{Line: e.line, What: "property " + e.attr("name"), Verdict: Refused, Reason: "custom placeholder syntax is not supported: write ${name:default}"})
	case e.name == "property" && configurerOption.MatchString(e.attr("name")):
		value = cmp.Or(value, childText(e, "value"))
		if e.attr("name") == "localOverride" {
			l.props.localFirst, _ = parseBool(value) // the default is false
		} else if strings.HasPrefix(e.attr("name"), "systemPropertiesMode") && (value == "SYSTEM_PROPERTIES_MODE_OVERRIDE" || value == "2") {
			l.props.environFirst = true
		}
		return
	case e.name == "entry":
		l.props.local[e.attr("key")] = cmp.Or(value, childText(e, "value"))
		return
	case e.name == "value" && len(e.children) == 0:
		if text := strings.TrimSpace(string(e.text)); strings.Contains(text, "=") {
			parseProperties(text, l.props.local)
		} else {
			l.locations(e, text)
		}
	case e.name == "prop":
		l.props.local[e.attr("key")] = strings.TrimSpace(string(e.text))
	}
	for _, c := range e.children {
		l.configurerParts(c)
	}
}

// propertiesBean reads the properties of a referenced bean. They have the same precedence as the
// configurer's inline properties.
func (l *loader) propertiesBean(e *element, id string) {
	bean := l.beansByID[id]
	if id == "" || bean != nil && !l.use(bean) {
		return
	}
	if bean == nil {
		l.report.add(Finding{Line: e.line, What: fmt.Sprintf("properties %q", clip(id)), Verdict: Ignored, Reason: "there is no such bean", cause: true})
		l.props.unread = "the bean " + clip(id)
		return
	}
	l.propertiesInto(bean, l.props.local)
}

// propertiesInto reads the properties of a bean.
func (l *loader) propertiesInto(bean *element, all map[string]string) {
	p := l.props
	files, local, optional := p.files, p.local, p.optional
	p.files, p.local, p.optional = all, all, allowsMissingFiles(bean)
	defer func() { p.files, p.local, p.optional = files, local, optional }()
	if l.exact {
		p.files, p.local = map[string]string{}, map[string]string{}
	}
	l.locations(bean, bean.attr("location"))
	for _, c := range bean.children {
		l.configurerParts(c)
	}
	own := placeholders{files: p.files, local: p.local, localFirst: overridesLocally(bean)}
	maps.Copy(all, own.configured())
}

func isPropertiesBean(e *element) bool {
	return e.name == "properties" || strings.HasSuffix(e.attr("class"), "PropertiesFactoryBean")
}

// locations reads a list of property files. Later files override earlier ones.
func (l *loader) locations(e *element, list string) {
	defer l.props.enterEnvironment()()
	for _, location := range parseList(list) {
		f := Finding{Line: e.line, What: fmt.Sprintf("property file %q", clip(location))}
		path, err := l.props.expand(location)
		if l.src.document != nil { // an in-memory test document cannot refer to files
			continue
		}
		if err == nil {
			err = l.readLocation(path)
		}
		if err != nil {
			f.Verdict, f.Reason, f.cause = Ignored, "not read: "+err.Error(), true
			absent := path == "" || path == "file:" || errors.Is(err, fs.ErrNotExist)
			if p := l.props; !p.optional || !absent || strings.HasPrefix(path, "http") { // Spring can read a URL
				source := &p.unread
				if errors.Is(err, fs.ErrNotExist) && strings.HasSuffix(path, "credentials.properties") { // activemq.xml is often copied without it
					source = &p.credentials
				}
				*source, p.replaceable = clip(location), p.configured()
			}
		}
		if errors.Is(err, errWildcard) {
			f.Verdict = Refused
		}
		l.report.add(f)
	}
}

// readLocation reads a property file. A location without "file:" is on Java's class path, which
// contains the configuration directory.
func (l *loader) readLocation(path string) error {
	rest, onClassPath := strings.CutPrefix(strings.Replace(path, "classpath*:", "classpath:", 1), "classpath:")
	if strings.HasPrefix(path, "file:") || !onClassPath && filepath.IsAbs(path) {
		return l.readProperties(FilePath(path))
	}
	err := l.readProperties(filepath.Join(l.props.builtin["activemq.conf"], rest))
	if errors.Is(err, fs.ErrNotExist) && !onClassPath && l.readProperties(path) == nil {
		return nil // compatibility: earlier versions looked in the working directory
	}
	return err
}

// readProperties reads a property file. The file may contain passwords, so it is recorded for
// Config.AccessFiles.
func (l *loader) readProperties(path string) error {
	a := &l.target.access
	if err := readProperties(path, l.props.files); err != nil {
		a.missing = append(a.missing, path)
		return cmp.Or(checkWildcard(path), err)
	}
	a.files = append(a.files, path)
	return nil
}
