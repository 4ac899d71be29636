package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/security/jasypt"
)

// Limits on the cost of expanding ${…}.
const (
	maxExpansionDepth = 16
	maxExpanded       = 64 << 10
	maxReplaced       = 10_000
)

// placeholders resolves ${name} and ${name:default} as Spring's configurers do. A command-line
// definition (-Dname=value) has the highest precedence. Next, one configurer after the other searches
// its property files, its inline properties and the environment, in its own order. Last come the
// properties that ActiveMQ's start script defines, such as activemq.data.
type placeholders struct {
	define  map[string]string
	system  map[string]string // Java system properties, which have the same precedence as the environment
	environ func(string) (string, bool)
	builtin map[string]string

	configurers []*configurer
	relaxed     bool                  // one of them is relaxed
	differences map[string]difference // by property
	otherValues map[string]string     // see OtherReadings

	unread      string            // a source of properties that Spring requires and the loader cannot read
	credentials string            // such a source, if it is the file of ActiveMQ's distribution for logins
	replaceable map[string]string // the properties that this source could replace
	doubtful    bool              // the current text uses such a property, or a default

	tunes    bool          // the current attribute neither grants access nor keeps messages
	decisive []propertyUse // the lookups outside such attributes
	empty    []string      // the blank values that were found there
	unset    []string      // the undefined system properties that expressions read there

	inEnvironment bool // see enterEnvironment
	inJava        bool // see enterJava

	used     map[string]bool                // names that were looked up
	replaced int                            // placeholders replaced in the current text
	decrypt  func(v string) (string, error) // decrypts ENC(…); may be nil
}

// A propertyUse is a property with the value that applies if the property is not defined.
type propertyUse struct{ name, fallback string }

func (p *placeholders) lookup(name string) (string, bool) { return p.lookupOr(name, "") }

// lookupOr returns fallback and false for a property that is not defined.
func (p *placeholders) lookupOr(name, fallback string) (string, bool) {
	value, ok := p.peek(name)
	return p.use(name, value, ok, fallback), ok
}

// resolve is lookupOr for a placeholder, which may have a default.
func (p *placeholders) resolve(name, fallback string, hasDefault bool) (string, bool) {
	if p.inEnvironment || p.inJava { // no configurer replaces this placeholder
		return p.lookupOr(name, fallback)
	}
	value, ok, asked := p.find(name, hasDefault)
	value = p.use(name, value, ok, fallback)
	if ok || hasDefault {
		p.checkConfigurers(asked, name, value, ok)
	}
	return value, ok
}

// use records a lookup for the later checks, and returns the value that applies.
func (p *placeholders) use(name, value string, found bool, fallback string) string {
	p.used[name] = true
	if use := (propertyUse{name, fallback}); !p.tunes && !slices.Contains(p.decisive, use) {
		p.decisive = append(p.decisive, use)
	}
	if found {
		p.noteIfEmpty(name, value)
	} else {
		value = fallback
	}
	p.noteOtherValue(name, value, fallback)
	return value
}

func (p *placeholders) noteIfEmpty(name, value string) {
	if !p.tunes && strings.TrimSpace(value) == "" && !slices.Contains(p.empty, name) {
		p.empty = append(p.empty, name)
	}
}

// enterEnvironment applies the rules of Spring's Environment until leave is called. The Environment resolves profiles
// and the names of property files, and finds a.b as A_B with any configurer.
func (p *placeholders) enterEnvironment() (leave func()) {
	before := p.inEnvironment
	p.inEnvironment = true
	return func() { p.inEnvironment = before }
}

// enterJava gives the system properties precedence until leave is called. JAAS and Java's TLS do not see Spring's configurers.
func (p *placeholders) enterJava() (leave func()) {
	before := p.inJava
	p.inJava = true
	return func() { p.inJava = before }
}

// A formError describes a malformed placeholder. It quotes text from the file, which may be a
// secret.
type formError struct{ text string }

func (e *formError) Error() string { return e.text }

// withoutQuotedText replaces a formError with an error that does not quote the file. Use it for
// secret values.
func withoutQuotedText(err error) error {
	if _, quotes := errors.AsType[*formError](err); quotes {
		return errors.New("the value has a malformed placeholder: expected ${name} or ${name:default}")
	}
	return err
}

// expand returns text with every placeholder replaced.
func (p *placeholders) expand(text string) (string, error) {
	p.replaced, p.doubtful = 0, false
	return p.expandAt(text, 0)
}

func (p *placeholders) expandAt(text string, depth int) (string, error) {
	if depth > maxExpansionDepth {
		return "", fmt.Errorf("placeholders refer to each other more than %d levels deep", maxExpansionDepth)
	}
	var out strings.Builder
	for {
		i := strings.Index(text, "${")
		if i < 0 {
			out.WriteString(text)
			break
		}
		out.WriteString(text[:i])
		length := closing(text[i+2:])
		if length < 0 {
			return "", &formError{fmt.Sprintf("%q has no closing brace", text[i:])}
		}
		value, err := p.one(text[i+2:i+2+length], depth)
		if err != nil {
			return "", err
		}
		out.WriteString(value)
		text = text[i+2+length+1:]
		if out.Len() > maxExpanded {
			break
		}
	}
	if out.Len() > maxExpanded {
		return "", fmt.Errorf("placeholders expand to more than %d bytes", maxExpanded)
	}
	return out.String(), nil
}

// one resolves the text between the braces of one placeholder.
func (p *placeholders) one(body string, depth int) (string, error) {
	if p.replaced++; p.replaced > maxReplaced { // the count needs its own limit, because empty values would never reach the size limit
		return "", fmt.Errorf("the value has more than %d nested placeholders", maxReplaced)
	}
	name, def, hasDefault := strings.Cut(body, ":")
	if strings.Contains(name, "${") { // the name contains placeholders
		whole, err := p.expandAt(body, depth+1)
		if err != nil {
			return "", err
		}
		name, def, hasDefault = strings.Cut(whole, ":")
	}
	v, ok := p.resolve(strings.TrimSpace(name), def, hasDefault)
	if hasDefault && v != def && name != strings.TrimSpace(name) {
		p.differs(name, v, "ActiveMQ uses the default, because the spaces are part of the name: remove them")
	}
	if ok {
		if old, ok := p.replaceable[strings.TrimSpace(name)]; ok && old == v {
			p.doubtful = true
		}
		if _, encrypted := jasypt.Unwrap(v); encrypted && p.decrypt != nil {
			return p.decrypt(v) // ${ in the plaintext is literal
		}
		return p.expandAt(v, depth+1)
	}
	if hasDefault {
		if form := otherForm(name, def); form != "" {
			return "", &formError{fmt.Sprintf("${%s:%s} is the syntax of another program: write %s", name, def, form)}
		}
		p.doubtful = true
		return p.expandAt(def, depth+1)
	}
	if form := otherForm(name, ""); form != "" {
		return "", fmt.Errorf("${%s} is the syntax of another program: write %s", name, form)
	}
	return "", fmt.Errorf("${%s} is not defined: use -D%s=…, an environment variable, a property file, or ${%s:default}", name, name, name)
}

// otherSources are the source prefixes in the placeholders of other programs, as in ${env:NAME}.
var otherSources = []string{"env", "ENV", "sys", "sysenv", "java", "systemProperties", "systemEnvironment"}

// otherForm returns the Quorate spelling of a placeholder that uses the syntax of a shell or
// another program. It returns "" for any other placeholder.
func otherForm(name, def string) string {
	if slices.Contains(otherSources, strings.TrimSpace(name)) && def != "" {
		return "${" + def + "}"
	}
	if source, rest, ok := strings.Cut(name, "."); ok && slices.Contains(otherSources, source) {
		return "${" + rest + "}"
	}
	if source, rest, ok := strings.Cut(name, "["); ok && slices.Contains(otherSources, source) {
		return "${" + strings.Trim(rest, `]'"`) + "}"
	}
	if def != "" && strings.ContainsRune("-=?+", rune(def[0])) && strings.Trim(def[1:], "0123456789") != "" && // -1 is a valid default,
		!strings.Contains(def[1:], "=") { // and so are URI options
		return fmt.Sprintf("${%s:%s}", name, def[1:])
	}
	return ""
}

// closing returns the index of the brace that closes the current placeholder, or -1.
func closing(text string) int {
	open := 1
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '}':
			if open--; open == 0 {
				return i
			}
		case text[i] == '{':
			open++
		}
	}
	return -1
}
