package config

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/security/webaccess"
)

const jolokiaFile = "jolokia-access.xml"

// jolokiaPolicy reads Jolokia's policy from the file that ActiveMQ would use.
func (l *loader) jolokiaPolicy() {
	if l.props == nil || l.src.document != nil {
		return
	}
	defer l.props.enterJava()()
	named, _ := l.props.lookup("jolokia.conf")
	variable, _ := l.env("JOLOKIA_CONF")
	named = cmp.Or(named, variable)
	conf := l.props.builtin["activemq.conf"]
	classes := filepath.Join(l.props.builtin["activemq.home"], "webapps", "api", "WEB-INF", "classes") // the location up to ActiveMQ 5.16
	ownFirst := false                                                                                  // Jolokia searches the class path, which begins with the web application
	if j := l.jetty; j != nil && j.apiClasses != "" {
		classes, ownFirst = j.apiClasses, j.jolokiaLocation == "" || strings.HasPrefix(j.jolokiaLocation, classPath)
		if strings.TrimPrefix(j.jolokiaLocation, "file:") != "${jolokia.conf}" {
			named = cmp.Or(j.jolokiaLocation, named)
		}
	}
	own := filepath.Join(classes, jolokiaFile)
	candidates := []string{filepath.Join(conf, jolokiaFile), own}
	named, err := l.props.expand(named)
	if rest, onClassPath := strings.CutPrefix(named, classPath); onClassPath {
		own = filepath.Join(classes, rest)
		candidates = []string{filepath.Join(conf, rest), own}
	} else if named != "" {
		candidates = []string{FilePath(named)}
	}
	for i := 0; i < len(candidates) && (err == nil || errors.Is(err, fs.ErrNotExist)); i++ {
		var root *element
		l.target.access.files = append(l.target.access.files, candidates[i]) // even if it does not exist yet
		if root, err = l.readXML(candidates[i]); err == nil {
			ours, _ := readFile(candidates[i]) // it has just been read
			if theirs, err := readFile(own); ownFirst && err == nil && !bytes.Equal(ours, theirs) {
				l.finding(root, Refused, "ActiveMQ would use the policy in "+own+": remove one of the two files")
			}
			p := l.consolePolicy()
			p.Jolokia = l.jolokiaSections(root)
			if p.Forwarded && p.Jolokia.Hosts != nil && len(p.AddressLists) == 0 {
				l.jetty.refuseOtherForwardingHeaders()
			}
			return
		}
	}
	if named != "" || !errors.Is(err, fs.ErrNotExist) {
		l.report.add(Finding{What: jolokiaFile, Verdict: Refused, Reason: "Jolokia's policy cannot be read: " + withoutQuotedText(err).Error()})
	}
}

// jolokiaSections reads the children of <restrict>. Any element of this file may restrict access,
// so unknown elements are refused.
func (l *loader) jolokiaSections(root *element) *webaccess.Jolokia {
	p := &webaccess.Jolokia{}
	if root.name != "restrict" {
		l.finding(root, Refused, "expected <restrict> as the root element")
	}
	allowed := map[string][]webaccess.MBeanRule{}
	for _, section := range root.children {
		verdict, reason := Honoured, ""
		switch section.name {
		case "remote":
			l.jolokiaHosts(p, section)
		case "http":
			p.Methods = l.jolokiaWords(p.Methods, section, "method", "get", "post")
		case "commands":
			p.Commands = l.jolokiaWords(p.Commands, section, "command", "read", "write", "exec", "list", "search", "version", "notification", "config", "regnotif", "remnotif")
		case "cors":
			if l.jolokiaCORS(p, section); len(p.Origins) > 0 {
				verdict, reason = Mapped, "allow-origin is checked with strict-checking; no CORS headers are sent, so pages of other sites cannot read responses"
			} else if p.StrictOrigin {
				reason = "requests to Jolokia need an Origin or Referer header"
			}
		case "allow", "mbeans":
			allowed[section.name] = append(allowed[section.name], l.jolokiaRules(section)...)
			p.Allow = slices.Concat(allowed["allow"], allowed["mbeans"]) // the order in which Jolokia reads them
		case "deny":
			p.Deny = append(p.Deny, inOwnDomain(l.jolokiaRules(section), l.jmxDomains())...)
			reason = "takes precedence over <allow> and <commands>"
		default:
			verdict, reason = Refused, "not supported, and it may restrict access: expected remote, http, commands, cors, allow or deny"
		}
		l.finding(section, verdict, reason)
	}
	return p
}

// jmxDomains returns the values of jmxDomainName in any of Spring's forms. A value that cannot be resolved is refused.
func (l *loader) jmxDomains() (domains []string) {
	if l.root == nil {
		return nil
	}
	walk(l.root, func(e *element) {
		text := cmp.Or(e.attr("jmxDomainName"), e.attr("JmxDomainName")) // Spring accepts both
		if strings.EqualFold(e.attr("name"), "jmxDomainName") {
			if text = e.attr("value"); len(e.children) > 0 {
				text = trimmedText(e.children[0])
			}
		}
		if domain, err := l.props.expand(text); err != nil {
			l.finding(e, Refused, "the <deny> rules of "+jolokiaFile+" depend on jmxDomainName: "+err.Error())
		} else if domain != "" {
			domains = append(domains, domain)
		}
	})
	return domains
}

// inOwnDomain repeats the rules for ActiveMQ's renamed MBeans, because Quorate's always have the default domain.
func inOwnDomain(rules []webaccess.MBeanRule, renamed []string) []webaccess.MBeanRule {
	for _, rule := range rules {
		covers := func(domain string) bool { return webaccess.Glob(rule.Name.Domain, domain) }
		if slices.ContainsFunc(renamed, covers) && !covers(webaccess.BrokerDomain) {
			rule.Name.Domain = webaccess.BrokerDomain
			rules = append(rules, rule)
		}
	}
	return rules
}

// childrenNamed returns the children with one of the names, and refuses the others.
func (l *loader) childrenNamed(e *element, names ...string) (children []*element) {
	for _, c := range e.children {
		if !slices.Contains(names, c.name) {
			l.finding(c, Refused, fmt.Sprintf("not supported in <%s>: expected %s", e.name, strings.Join(names, ", ")))
			continue
		}
		if c.name != "mbean" && len(c.children) > 0 {
			l.finding(c.children[0], Refused, fmt.Sprintf("not supported in <%s>: expected text", c.name))
		}
		children = append(children, c)
	}
	return children
}

func trimmedText(e *element) string { return strings.TrimSpace(string(e.text)) }

// jolokiaWords appends the entries of a section to list. The result is not nil, even for an empty
// section.
func (l *loader) jolokiaWords(list []string, section *element, entry string, allowed ...string) []string {
	list = append([]string{}, list...)
	for _, e := range l.childrenNamed(section, entry) {
		word := strings.ToLower(trimmedText(e))
		if !slices.Contains(allowed, word) {
			l.finding(e, Refused, fmt.Sprintf("%q: expected one of %s", clip(word), strings.Join(allowed, ", ")))
		}
		list = append(list, word)
	}
	return list
}

func (l *loader) jolokiaHosts(p *webaccess.Jolokia, section *element) {
	p.Hosts = append([]webaccess.Addresses{}, p.Hosts...)
	for _, e := range l.childrenNamed(section, "host") {
		set, err := webaccess.ParseAddresses(trimmedText(e))
		p.Remote = append(p.Remote, trimmedText(e))
		if err != nil || trimmedText(e) == "" {
			l.finding(e, Ignored, fmt.Sprintf("%q allows no client: host names are not resolved, so write an address or a network", clip(trimmedText(e))))
			continue
		}
		p.Hosts = append(p.Hosts, set)
	}
}

func (l *loader) jolokiaCORS(p *webaccess.Jolokia, section *element) {
	for _, e := range l.childrenNamed(section, "allow-origin", "strict-checking", "ignore-scheme") {
		switch e.name {
		case "allow-origin":
			p.Origins = append(p.Origins, strings.ToLower(l.allowingPattern(e)))
		case "strict-checking":
			p.StrictOrigin = true
		default:
			p.IgnoreScheme = true
		}
	}
}

// allowingPattern returns the text of e, or "" if webaccess.Glob would allow more than Jolokia.
func (l *loader) allowingPattern(e *element) string {
	if strings.Contains(trimmedText(e), "?") {
		l.finding(e, Ignored, "it allows nothing, because only * is a wildcard")
		return ""
	}
	return trimmedText(e)
}

// objectName is the grammar of Java's ObjectName. Jolokia refuses a policy with any other name.
var objectName = regexp.MustCompile(`^[^:\n]*:((\*|[^,=:*?\n]+=("(\\.|[^"\\\n])*"|[^,=:"\n]*))(,|$))+$`)

func (l *loader) jolokiaRules(section *element) (rules []webaccess.MBeanRule) {
	for _, mbean := range l.childrenNamed(section, "mbean") {
		var rule webaccess.MBeanRule
		names := 0
		for _, e := range l.childrenNamed(mbean, "name", "attribute", "operation") {
			switch e.name {
			case "name":
				var err error
				if rule.Name, err = webaccess.ParseMBean(trimmedText(e)); err != nil {
					l.finding(e, Refused, err.Error())
				} else if section.name == "deny" && !objectName.MatchString(trimmedText(e)) {
					l.finding(e, Refused, "this invalid name would deny nothing: expected domain:key=value,key=value on one line, with _ for a colon in a value")
				}
				names++
			case "attribute":
				patterns := l.jolokiaPatterns(section, e)
				if rule.Read = append(rule.Read, patterns...); !strings.EqualFold(e.attr("mode"), "read") {
					rule.Write = append(rule.Write, patterns...)
				}
			default:
				rule.Exec = append(rule.Exec, l.jolokiaPatterns(section, e)...)
			}
		}
		if names != 1 {
			l.finding(mbean, Refused, "expected exactly one <name>")
		}
		rules = append(rules, rule)
	}
	return rules
}

// jolokiaPatterns returns the patterns for an <attribute> or <operation>. Jolokia reads a text with * as a regular
// expression, whose parentheses form a group. They may be meant as a signature, so <deny> applies both readings.
func (l *loader) jolokiaPatterns(section, e *element) []string {
	text, denies := strings.Join(strings.Fields(trimmedText(e)), ""), section.name == "deny" // signatures are compared without spaces
	switch grouped := strings.ContainsAny(text, "()"); {
	case !strings.Contains(text, "*"):
	case !grouped && strings.ContainsAny(text, `.|[\+?`), denies && strings.ContainsAny(text, `|]\+?^${`):
		l.finding(e, Refused, fmt.Sprintf("%q: regular expressions are not supported: expected a name in which * is any text", clip(text)))
	case grouped && denies:
		return []string{text, strings.NewReplacer("(", "", ")", "", ".", "?").Replace(text)}
	}
	if !denies {
		text = l.allowingPattern(e)
	}
	return []string{text}
}
