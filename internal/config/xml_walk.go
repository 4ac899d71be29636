package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// beans reads Spring's <beans> root. It reads the property files first, because they may come after
// the broker that uses them.
func (l *loader) beans(root *element) {
	l.topLevel, l.beansByID = root.children, map[string]*element{}
	for _, e := range root.children {
		if id := e.attr("id"); id != "" {
			l.beansByID[id] = e
		}
	}
	l.encryptors(root)
	l.configurers(root)
	if l.jetty != nil && !slices.ContainsFunc(root.children, isConfigurer) {
		l.jetty.interpret() // a configurer in the console's files would supply the broker's values
	}
	for _, e := range root.children {
		if e.name != "broker" {
			continue
		}
		if l.brokers++; l.brokers > 1 {
			l.finding(e, Refused, "a second broker: a process can run only one")
			continue
		}
		l.known(e, pathBroker)
	}
	for _, e := range root.children {
		if l.beansByID[e.attr("id")] == nil || !l.beansUsed[e] {
			l.besideBroker(e)
		}
	}
}

// broker reads <broker>.
func (l *loader) broker(e *element, path string) {
	l.attributesAndChildren(e, path)
	l.uriConnectors(e)
}

// besideBroker gives the verdict on a top-level element that the broker does not use.
func (l *loader) besideBroker(e *element) {
	if strings.HasSuffix(e.name, "property-override") || strings.HasSuffix(e.attr("class"), "PropertyOverrideConfigurer") {
		l.finding(e, Refused, overridesBroker)
		return
	}
	if l.importedBy[e] != nil && l.importErrors[e] == nil { // the finding of its <import> covers it
		return
	}
	switch e.name {
	case "broker":
	case "import":
		l.importFinding(e)
	case "bean", "property-placeholder", "properties":
		switch {
		case isEncryptor(e):
			l.finding(e, Honoured, "")
		case !isConfigurer(e) && !l.importsJetty(e):
			l.finding(e, Ignored, "Java beans cannot be loaded")
		}
	case "beans":
		l.reportInactive(e)
	case "description", "alias":
		l.finding(e, Ignored, "it has no effect on the broker")
	default:
		if e.attr("id") != "" && misplaced(e.name) != "" {
			l.finding(e, Ignored, "the broker does not refer to it")
			return
		}
		if e.attr("id") == "" && misplaced(e.name) != "" && holdsRestriction(e) {
			l.finding(e, Refused, "it may restrict access, but has no effect outside the broker: "+misplaced(e.name))
			return
		}
		if nearest(e.name, []string{"broker", "bean", "import"}) == "" {
			l.finding(e, Ignored, "it is not part of the broker")
			return
		}
		l.unknownElement(e, "beans", []string{"broker", "bean", "import"})
	}
}

const overridesBroker = "this bean overrides values of the broker and is not supported: set the values directly"

// beanProperty returns the text of a bean's property, or the id that the property refers to.
func beanProperty(bean *element, name string) (text string) {
	for _, p := range bean.children {
		if p.attr("name") == name {
			text = p.attr("value") + p.attr("ref") + childText(p, "value")
			each(p, "ref", func(r *element) { text = r.attr("bean") + r.attr("local") })
		}
	}
	return text
}

// known reads an element whose path is in the elements table.
func (l *loader) known(e *element, path string) {
	r := elements[path]
	if r.verdict != Ignored {
		l.checkAssignments(e, path)
	}
	if why := misplacedSecurity(e); r.leaf && r.verdict == Ignored && why != "" {
		l.finding(e, Refused, why)
		return
	}
	if path == pathAdapters+"/"+e.name && path != pathReplicated && clusterInSingleStore(e) != "" {
		l.finding(e, Refused, clusterInSingleStore(e))
		return
	}
	if byXML[path] != nil { // the element's name is the value of a key
		l.value(&Finding{Line: e.line, What: "<" + e.name + ">"}, path, e.name, func() {})
	} else if !r.silent {
		l.finding(e, r.verdict, r.reason)
	}
	if !r.leaf && r.enter != nil {
		r.enter(l, e, path)
	}
}

// attributesAndChildren reads each attribute and child element of e.
func (l *loader) attributesAndChildren(e *element, path string) {
	if text := strings.TrimSpace(string(e.text)); text != "" {
		verdict := Ignored
		if isStrict(path) && len(content(e))+len(e.attrs) == 0 && strings.ContainsFunc(text, unicode.IsLetter) {
			verdict = Refused // the user probably meant the text as the element's value
		}
		l.report.add(Finding{Line: e.line, What: fmt.Sprintf("<%s> %q", clip(e.name), clip(text)), Verdict: verdict, Reason: "text between elements has no effect: check for a missing < or an extra >"})
	}
	for _, a := range e.attrs {
		l.attribute(e, a, path)
	}
	l.childrenOf(e, path)
}

func (l *loader) childrenOf(e *element, path string) {
	for _, c := range e.children {
		if bean := l.beansByID[c.attr("bean")+c.attr("local")]; c.name == "ref" && bean != nil && l.use(bean) {
			c = bean
			l.normalizeCase(&element{name: e.name, children: []*element{c}}, path)
		}
		if isList(c) && isCollection(e.name) {
			items := &element{name: e.name, children: c.children}
			l.normalizeCase(items, path)
			l.childrenOf(items, path)
			continue
		}
		if converted := byClass(c, path); converted != c {
			for _, a := range c.attrs {
				important := path == pathAdapters && !slices.Contains(annotations, a.name) || matters(below(path, converted.name), a.name)
				if a.name == "parent" || important && a.name != "class" && a.name != "name" && !slices.Contains([]string{"no", "default"}, a.value) {
					l.finding(c, Refused, "the attribute "+clip(a.name)+" is not supported: remove it, and write each setting as a <property> of this bean")
				}
			}
			if e.namespace != "" && !isCollection(e.name) && slices.Contains(e.children, c) { // XBean skips the p: attributes of such a bean
				converted.prefixed = c.prefixed
			}
			c = converted
		}
		p := path + "/" + c.name
		entry, isDefault := defaultEntries[p]
		if isDefault {
			p = entry
		}
		if _, ok := elements[p]; ok {
			l.isDefault = isDefault
			l.known(c, p)
			continue
		}
		l.unknownElement(c, path, knownUnder(path, "/"))
	}
}

// maxReferences limits the number of bean references, because references may form a cycle.
const maxReferences = 100

// use records a reference to a bean. It returns false once maxReferences is exceeded.
func (l *loader) use(bean *element) bool {
	l.references++
	l.beansUsed[bean] = true
	return l.references <= maxReferences
}

// attribute sets the key of an attribute, or reports why the attribute is ignored or refused.
func (l *loader) attribute(e *element, a attribute, path string) {
	if a.name == "id" {
		return // only used for references between Spring beans
	}
	if physical := e.attr("physicalName"); a.name == "name" && physical != "" && physical != a.value {
		l.report.add(Finding{Line: a.line, What: e.name + " name", Verdict: Ignored, Reason: "physicalName replaces it, as in ActiveMQ"})
		return
	}
	p := l.props
	p.tunes = !restricts.MatchString(a.name) && (isHarmless(path, a.name) || strings.HasPrefix(path, pathUsage) || a.name == "brokerName")
	defer func() { p.tunes = false }()
	if l.inDoubt(a.value) && (matters(path, a.name) && (p.unread != "" || isSecurityPath(path)) || restricts.MatchString(a.name)) {
		l.refuseDoubtful(a.line, e.name+" "+a.name)
	}
	f := Finding{Line: a.line, What: fmt.Sprintf("%s %s=%q", e.name, a.name, clip(a.value))}
	l.value(&f, path+"@"+a.name, a.value, func() {
		if meansSecret(path, a.name) || resembles(a.name, knownUnder(path, "@")) == "" && mayBeSecret(a.name, a.value) && !refers(a.value) {
			f.What = fmt.Sprintf(`%s %s="…"`, e.name, a.name)
		}
		if r, ok := elements[path+"/"+a.name]; ok {
			l.reference(&f, a, path, r)
			return
		}
		if why := unknownAttributeRisk(e, a.name, path); why != "" {
			f.Verdict, f.Reason = Refused, "unknown attribute; "+why
			l.report.add(f)
			return
		}
		l.unknown(&f, "attribute", a.name, knownUnder(path, "@"))
	})
}

// meansSecret reports whether an unknown attribute may be a misspelling of an attribute that holds
// a secret.
func meansSecret(path, name string) bool {
	k := byXML[path+"@"+nearest(name, knownUnder(path, "@"))]
	return k != nil && k.Secret || path == pathUser
}

// reference reads an attribute that refers to a bean in place of an element: plugins="#gate" is
// equivalent to <plugins> containing that bean.
func (l *loader) reference(f *Finding, a attribute, path string, r rule) {
	if bean := l.referredBean(a.value); bean != nil && l.use(bean) {
		e := &element{name: a.name, line: a.line, children: []*element{bean}}
		l.normalizeCase(e, path+"/"+a.name)
		l.known(e, path+"/"+a.name)
		return
	}
	f.Verdict, f.Reason = r.verdict, r.reason
	if r.verdict != Ignored && r.verdict != Refused {
		f.Verdict, f.Reason = Refused, fmt.Sprintf("the referenced bean is not defined: write <%s> as an element", a.name)
	}
	l.report.add(*f)
}

// referredBean returns the bean that a value such as "#gate" refers to, or nil.
func (l *loader) referredBean(value string) *element {
	if id, ok := strings.CutPrefix(strings.TrimSpace(value), "#"); ok {
		return l.beansByID[id]
	}
	return nil
}

// value applies the key or rule for path to a value. It calls unknown if the tables do not have the
// path.
func (l *loader) value(f *Finding, path, value string, unknown func()) {
	if k := byXML[path]; k != nil {
		l.set(f, k, path, value)
		return
	}
	if r, ok := attributeRule(path); ok {
		f.Verdict, f.Reason = r.verdict, r.reason
		if r.unless != nil {
			if text, err := l.expand(value); err == nil && slices.Contains(r.unless, strings.ToLower(strings.TrimSpace(text))) {
				f.Verdict, f.Reason = Ignored, "this value always applies"
			}
		}
		l.report.add(*f)
		return
	}
	unknown()
}

// set assigns a value to a key and adds the finding.
func (l *loader) set(f *Finding, k *Key, path, value string) {
	f.key, f.doubtful = k.Name, l.needsUnread(value)
	if k.Secret || k.hideLogin(value) == hidden {
		f.What = f.What[:strings.Index(f.What, "=")+1] + `"…"`
	}
	l.target.line, l.target.kind = f.Line, kindAt(path)
	expanded, err := l.expandAndDecrypt(value)
	f.emptied = err == nil && value != "" && expanded == ""
	if k.Secret {
		err = withoutQuotedText(err)
	}
	switch {
	case errors.Is(err, errEncrypted) && k.Env != "":
		err = fmt.Errorf("%w, or %s", err, k.Env)
	case refers(value) && (!k.Secret || value == "#null" || l.referredBean(value) != nil): // a password may begin with #
		err = errReference
	case err == nil:
		err = cmp.Or(checkValue(k, expanded), checkDirectoryLogin(k, expanded))
	}
	note := ""
	if err == nil {
		note, err = k.setFromFile(&l.target, expanded)
	}
	if err == nil {
		l.target.recordLine(k)
		l.showEffectiveValue(f, k, value, expanded)
		l.optionsOfKey(f.Line, k, expanded)
		if why := l.target.withoutEffect(k); why != "" {
			f.Verdict, f.Warning, f.Reason, note = Ignored, false, why, ""
		}
	}
	l.addResult(f, note, withoutLogin(err, k.hideLogin, value, expanded))
}

// showEffectiveValue adds the expanded value to a finding if it differs from the written value. It
// also warns about surrounding quotes.
func (l *loader) showEffectiveValue(f *Finding, k *Key, written, value string) {
	if k.Secret {
		if strings.HasPrefix(written, "##") {
			f.Warning, f.Reason = true, "the value is used as written, but ActiveMQ reads its first character as an escape: use a placeholder instead"
		}
		return
	}
	if value != written {
		f.What += fmt.Sprintf(" = %q", clip(k.hideLogin(l.redactDecrypted(value))))
	}
	if _, quoted := unquoted(value); quoted && k.Type == "text" && k.Name != "forward.selector" {
		f.Warning, f.Reason = true, "the quotes are part of the value, as in ActiveMQ"
	}
}

// errReference is returned for a bean reference where a plain value is required.
var errReference = errors.New("the value refers to another bean: write the value itself")

// refers reports whether ActiveMQ treats a value as a bean reference.
func refers(value string) bool {
	return strings.HasPrefix(value, "#") && !strings.HasPrefix(value, "#{")
}

// attributeRule returns the rule for an attribute. The rules of replicatedLevelDB also apply to
// levelDB.
func attributeRule(path string) (rule, bool) {
	if r, ok := attributes[path]; ok {
		return r, true
	}
	if name, ok := strings.CutPrefix(path, pathLevelDB+"@"); ok {
		r, ok := attributes[pathReplicated+"@"+name]
		return r, ok
	}
	element, _, _ := strings.Cut(path, "@")
	r, ok := attributes[element+"@*"]
	return r, ok
}

// unknown reports a setting that the tables do not have. It is refused if it may be a restriction.
func (l *loader) unknown(f *Finding, kind, name string, known []string) {
	f.Verdict, f.Reason = Ignored, "unknown "+kind
	meant := nearest(name, known)
	if meant != "" {
		f.Reason += fmt.Sprintf("; did you mean %s?", meant)
	}
	if suggestsRestriction(name) || restricts.MatchString(meant) || suggestsRestriction(misspelt(name, known)) {
		f.refuseRestriction()
	}
	l.report.add(*f)
}

func (l *loader) unknownElement(e *element, parent string, known []string) {
	f := Finding{Line: e.line, What: "<" + clip(e.name) + ">", Verdict: Refused}
	within := parent[strings.LastIndexByte(parent, '/')+1:]
	n, hint := nearest(e.name, known), ""
	if n != "" {
		hint = "; did you mean " + n + "?"
	}
	switch {
	case parent == pathAdapters:
		f.Reason = "unknown persistence adapter: expected replicatedLevelDB, levelDB or kahaDB"
	case parent == pathPlugins:
		f.Reason = "unknown plugin; it may be a security setting" + hint
	case isSecurityPath(parent):
		f.Reason = "unknown element in <" + within + ">; it may affect authentication or permissions" + hint
	case e.name != "description" && slices.Contains(networkLists, parent), parent == pathNetwork && slices.Contains(networkLists, parent+"/"+n):
		f.Reason = "unknown element in <" + within + ">; " + selectsForwarded + hint
	case byXML[parent+"@"+e.name] != nil && slices.Contains(placingKeys, byXML[parent+"@"+e.name].Name):
		f.Reason = "it selects the store or the cluster, and must be an attribute of <" + within + ">. If this node already has a store, remove the element to keep that store"
	case misplaced(e.name) == "" && isEssential(parent, e.name):
		f.Reason = "it may restrict access or prevent the loss of messages, and must be an attribute of <" + within + ">"
	case parent != "beans" && e.name == "property":
		f.Reason = fmt.Sprintf("a Spring <property> in <%s> is not supported and may be a security setting: write it as an attribute, or as an element that has the name of the property", within)
	case parent != "beans" && misplaced(e.name) != "":
		f.Reason = fmt.Sprintf("it is not allowed in <%s>: %s", within, misplaced(e.name))
	case parent != "beans" && misplacedSecurity(e) != "":
		f.Reason = misplacedSecurity(e)
	case parent != "beans" && securityName.MatchString(e.name):
		f.Reason = "unknown element in <" + within + ">; it may be a security setting" + hint
	case matters(parent, e.name):
		f.Reason = "unknown element in <" + within + ">; " + mayProtect + hint
	case parent == pathBroker && n != "" && elements[pathBroker+"/"+n].verdict != Ignored:
		f.Reason = "unknown element" + hint
	case parent == pathConnector && !slices.Contains(annotations, e.name), holdsRestriction(e):
		f.Reason = "unknown element in <" + within + ">" + hint
		f.refuseRestriction()
	default:
		l.unknown(&f, "element in <"+within+">", e.name, known)
		return
	}
	l.report.add(f)
}

// isSecurityPath reports whether path is inside an authentication or authorization plugin.
func isSecurityPath(path string) bool {
	for _, p := range []string{pathUsers, pathJaas, pathCertificates, pathDual, pathAuthorization} {
		if path == p || strings.HasPrefix(path, p+"/") {
			return true
		}
	}
	return false
}

func (l *loader) finding(e *element, v Verdict, reason string) {
	subject := "<" + clip(e.name) + ">"
	for _, name := range []string{"class", "resource", "queue", "topic"} {
		if a := e.attr(name); a != "" {
			subject = fmt.Sprintf("<%s %s=%q>", clip(e.name), name, clip(a))
			break
		}
	}
	l.report.add(Finding{Line: e.line, What: subject, Verdict: v, Reason: reason})
}

// clip shortens text from the file for quoting in a report.
func clip(s string) string {
	const maxLen = 120
	s = hideLogin(s)
	if len(s) > maxLen { // after the cut, a password in a URI could not be recognized
		s = redactURIs(s, isSecretOption)
	}
	if len(s) <= maxLen {
		return s
	}
	cut := maxLen
	for cut > 0 && s[cut]&0xc0 == 0x80 { // do not split a UTF-8 sequence
		cut--
	}
	return s[:cut] + "…"
}
