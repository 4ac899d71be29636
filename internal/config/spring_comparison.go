package config

import (
	"cmp"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The loader merges all configurers into one set of properties, and existing stores depend on the resulting values.
// Spring asks one configurer after the other. Each placeholder is therefore resolved in both ways, and checkDifferences
// refuses a difference that matters.

// A singleConfigurer is a configurer that was read apart from the others.
type singleConfigurer struct {
	props   *placeholders
	at      string
	null    string // the text that Spring replaces with null
	order   int
	unknown bool              // it has a construct outside configurerSyntax, so it may supply any value
	certain map[string]string // the values that such a construct cannot replace
}

// A difference says why a property may have another value in ActiveMQ.
type difference struct {
	reason   string
	decisive bool // see placeholders.tunes
}

func (p *placeholders) differs(name, value, reason string) {
	p.differences[name] = difference{reason, p.differences[name].decisive || !p.tunes && !portDefinition.MatchString(name+"="+value)}
}

func (l *loader) checkDifferences() {
	if l.props == nil {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(l.props.differences)) {
		d := l.props.differences[name]
		f := Finding{What: "${" + name + "}", Warning: !d.decisive, Reason: d.reason}
		if d.decisive {
			f.Verdict = Refused
		}
		l.report.add(f)
	}
}

// compare records a difference unless Spring also gives value to the placeholder.
func (p *placeholders) compare(name, value, fallback string, hasFallback bool) {
	_, inFile := p.files[name]
	_, inline := p.local[name]
	_, found := p.find(name)
	_, defined := p.define[name]
	external := defined || found && !inFile && !inline
	if p.inEnvironment || p.inJava || external && p.builtin[name] != "" {
		return
	}
	for _, c := range p.singles {
		if _, certain := c.certain[name]; c.unknown && !external && (!certain || c.certain[name] != value) {
			p.differs(name, value, "the configurer on "+c.at+" is not fully supported, and may give it another value: write the value itself, or list the files in <context:property-placeholder location=…>")
			return
		}
		theirs, ok := c.props.find(name)
		if !ok {
			theirs, ok = fallback, hasFallback
		}
		if ok && (theirs != value || c.null != "" && theirs == c.null) {
			p.differs(name, value, "in ActiveMQ, the configurer on "+c.at+" gives it another value or its default: define it in one place only, without a default")
		}
		if ok {
			return
		}
	}
}

// exactLoader returns a loader without properties, whose findings are discarded.
func (l *loader) exactLoader() *loader {
	x := newLoader(l.src)
	x.properties, x.beansByID, x.keepEmptyData, x.exact = l.properties, l.beansByID, l.keepEmptyData, true
	x.preparePlaceholders()
	return x
}

// exactProperties returns the values that a properties bean has in Spring.
func (l *loader) exactProperties(bean *element) map[string]string {
	all := map[string]string{}
	l.exactLoader().propertiesInto(bean, all)
	return all
}

var foreignConfigurer = regexp.MustCompile(`(?i)property-placeholder$|(placeholder|propert)\w*configurer$`)

// singleConfigurers returns the configurers that Spring runs, in its order.
func (l *loader) singleConfigurers(all []*element) (singles []singleConfigurer) {
	for i, e := range all {
		inherits := e.attr("parent") != ""
		e = l.withParents(e)
		unknownClass := e.attr("parent") != "" && e.attr("class") == "" && slices.ContainsFunc(e.children, func(c *element) bool { return propertySource.MatchString(c.attr("name")) })
		if !isConfigurer(e) && !foreignConfigurer.MatchString(e.name+e.attr("class")) && !unknownClass {
			continue
		}
		if id := beanID(e); e.attr("abstract") == "true" || id != "" && slices.ContainsFunc(all[i+1:], func(o *element) bool { return beanID(o) == id }) {
			continue
		}
		x := l.exactLoader()
		x.configurer(e)
		p := x.props
		p.localFirst = overridesLocally(e)
		mode := strings.ToUpper(setting(e, "systempropertiesmode") + setting(e, "systempropertiesmodename"))
		p.environFirst = p.environFirst || mode == "2" || strings.HasSuffix(mode, "OVERRIDE")
		never := mode == "0" || strings.HasSuffix(mode, "NEVER")
		if never {
			p.system = nil
		}
		if searches, _ := parseBool(cmp.Or(setting(e, "searchsystemenvironment"), "true")); never || !searches {
			p.environ = noVariables
		}
		order, err := strconv.Atoi(setting(e, "order"))
		if err != nil {
			order = math.MaxInt32
		}
		c := singleConfigurer{p, l.report.line(e.line), setting(e, "nullvalue"), order, !isConfigurer(e) || !x.hasKnownSyntax(e, ""), l.certainValues(e)}
		if inherits && p.unread+p.credentials != "" { // l itself reads no inherited source
			c.unknown, c.certain = true, nil
		}
		singles = append(singles, c)
	}
	slices.SortStableFunc(singles, func(a, b singleConfigurer) int { return cmp.Compare(a.order, b.order) })
	return singles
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

// certainValues returns the values of a configurer's files that apply with any inline properties, mode and separator.
func (l *loader) certainValues(e *element) map[string]string {
	x, bare := l.exactLoader(), *e
	bare.attrs = slices.DeleteFunc(slices.Clone(e.attrs), func(a attribute) bool { return a.name == "value-separator" })
	bare.children = slices.DeleteFunc(slices.Clone(e.children), func(c *element) bool {
		return strings.HasPrefix(c.attr("name"), "properties") || strings.HasPrefix(c.attr("name"), "systemPropertiesMode")
	})
	if !isConfigurer(e) || setting(e, "localoverride") != "" || !x.hasKnownSyntax(&bare, "") {
		return nil
	}
	x.configurer(&bare)
	maps.DeleteFunc(x.props.files, func(name, _ string) bool {
		_, isVariable := x.props.variable(name)
		return isVariable
	})
	return x.props.files
}

func noVariables(string) (string, bool) { return "", false }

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

func overridesLocally(e *element) bool {
	yes, _ := parseBool(setting(e, "localoverride")) // the default is false
	return yes
}

// configurerSyntax lists the elements that the loader reads in a configurer, each with its attributes besides the annotations.
var configurerSyntax = map[string]string{
	"property-placeholder": "location properties-ref file-encoding order ignore-resource-not-found ignore-unresolvable local-override system-properties-mode trim-values null-value",
	"properties":           "location ignore-resource-not-found local-override value-type",
	"bean":                 "name class abstract autowire",
	"property":             "name value ref",
	"constructor-arg":      "name index type",
	"list":                 "value-type list-class",
	"set":                  "value-type",
	"array":                "value-type",
	"map":                  "key-type value-type map-class",
	"props":                "value-type",
	"entry":                "key value",
	"prop":                 "key",
	"value":                "type",
	"ref":                  "bean",
}

var (
	sourceClass      = regexp.MustCompile(`(PropertiesFactoryBean|Properties|Resource)$`)
	precedenceOption = regexp.MustCompile(`^(systempropertiesmode.*|searchsystemenvironment|localoverride|order)$`)
)

// hasKnownSyntax reports whether the loader reads all of e, which is a configurer or a part of the named property.
func (l *loader) hasKnownSyntax(e *element, property string) bool {
	if e.name == "property" {
		property = plainName(e.attr("name"))
	}
	if slices.Contains(annotations, e.name) || e.name == "property" && !propertySource.MatchString(property) && !precedenceOption.MatchString(property) {
		return true // loader.configurer handles unknown properties
	}
	if !isKnownPart(e, property) {
		return false
	}
	if id := e.attr("ref") + e.attr("bean") + e.attr("properties-ref"); id != "" {
		if bean := l.beansByID[id]; bean == nil || !l.use(bean) || !l.hasKnownSyntax(bean, property) {
			return false
		}
	}
	return !slices.ContainsFunc(e.children, func(c *element) bool {
		return !(c.name == "constructor-arg" && takesEncryptor(e)) && !l.hasKnownSyntax(c, property)
	})
}

func takesEncryptor(e *element) bool { return strings.Contains(e.attr("class"), "Encryptable") }

// isKnownPart is hasKnownSyntax for e without its children and references.
func isKnownPart(e *element, property string) bool {
	attrs, known := configurerSyntax[e.name]
	for _, a := range e.attrs {
		known = known && (slices.Contains(append(strings.Fields(attrs), annotations...), a.name) || a.name == "value-separator" && a.value == ":" ||
			takesEncryptor(e) && strings.HasSuffix(a.name, "-ref"))
	}
	text := strings.TrimSpace(e.attr("value") + string(e.text))
	switch {
	case !known, e.name == "property" && !propertySource.MatchString(e.attr("name")) && propertySource.MatchString(property), strings.Contains(e.attr("location"), "#{"):
		return false
	case e.name == "bean":
		return isConfigurer(e) || sourceClass.MatchString(e.attr("class"))
	case e.name == "entry", e.name == "prop":
		return true
	case strings.HasPrefix(property, "properties"):
		return !strings.HasPrefix(text, "#{")
	}
	return e.attr("ref") == "" && !strings.Contains(text, "#{")
}
