package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/jasypt"
)

// What expanding ${…} may cost at most.
const (
	maxExpansionDepth = 16
	maxExpanded       = 64 << 10
	maxReplaced       = 10_000
)

// placeholders resolves ${name} and ${name:default} as Spring's configurers do. A
// definition on the command line (-Dname=value) always wins. Then come property
// files, the properties inside the configurer, and the environment, in an order
// that depends on the configurer; and at last what a start script of ActiveMQ
// would define: activemq.data and its like.
type placeholders struct {
	define  map[string]string
	files   map[string]string
	local   map[string]string // written inside the configurer
	system  map[string]string // properties of Java, which count as part of the environment
	environ func(string) (string, bool)
	builtin map[string]string

	environFirst bool // the newer configurers ask the environment before the files
	localFirst   bool // localOverride
	relaxed      bool // the newer ones also find a.b-c as A_B_C in the environment

	used     map[string]bool                // names that were asked for
	replaced int                            // placeholders of the present text
	decrypt  func(v string) (string, error) // opens ENC(…); nil: nothing does
}

func (p *placeholders) lookup(name string) (string, bool) {
	p.used[name] = true
	if v, ok := p.define[name]; ok {
		return v, true
	}
	if v, ok := p.variable(name); ok && p.environFirst {
		return v, true
	}
	sources := []map[string]string{p.files, p.local}
	if p.localFirst {
		slices.Reverse(sources)
	}
	for _, s := range sources {
		if v, ok := s[name]; ok {
			return v, true
		}
	}
	if v, ok := p.variable(name); ok {
		return v, true
	}
	v, ok := p.builtin[name]
	return v, ok
}

func (p *placeholders) variable(name string) (string, bool) {
	if v, ok := p.system[name]; ok {
		return v, true
	}
	if v, ok := p.environ(name); ok || !p.relaxed {
		return v, ok
	}
	under := strings.NewReplacer(".", "_", "-", "_").Replace(name)
	for _, n := range []string{under, strings.ToUpper(name), strings.ToUpper(under)} {
		if v, ok := p.environ(n); ok {
			return v, true
		}
	}
	return "", false
}

// A formError is why a placeholder is not understood. It quotes the file, which may have a
// secret there.
type formError struct{ text string }

func (e *formError) Error() string { return e.text }

// discreet returns an error about a secret without what it quotes.
func withoutQuotedText(err error) error {
	if _, quotes := errors.AsType[*formError](err); quotes {
		return errors.New("a placeholder in it is not understood: want ${name} or ${name:default}")
	}
	return err
}

// expand gives the text with every placeholder replaced.
func (p *placeholders) expand(text string) (string, error) {
	p.replaced = 0
	return p.expandAt(text, 0)
}

func (p *placeholders) expandAt(text string, depth int) (string, error) {
	if depth > maxExpansionDepth {
		return "", fmt.Errorf("placeholders refer to each other more than %d deep", maxExpansionDepth)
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

// one resolves what stands between the braces.
func (p *placeholders) one(body string, depth int) (string, error) {
	if p.replaced++; p.replaced > maxReplaced { // they may all be empty
		return "", fmt.Errorf("it has more than %d placeholders within placeholders", maxReplaced)
	}
	name, def, hasDefault := strings.Cut(body, ":")
	if strings.Contains(name, "${") { // the name itself is composed
		whole, err := p.expandAt(body, depth+1)
		if err != nil {
			return "", err
		}
		name, def, hasDefault = strings.Cut(whole, ":")
	}
	if v, ok := p.lookup(strings.TrimSpace(name)); ok {
		if _, encrypted := jasypt.Unwrap(v); encrypted && p.decrypt != nil {
			return p.decrypt(v) // in which ${ is what it is
		}
		return p.expandAt(v, depth+1)
	}
	if hasDefault {
		if form := otherForm(name, def); form != "" {
			return "", &formError{fmt.Sprintf("${%s:%s} is the form of another program: write %s", name, def, form)}
		}
		return p.expandAt(def, depth+1)
	}
	if form := otherForm(name, ""); form != "" {
		return "", fmt.Errorf("${%s} is the form of another program: write %s", name, form)
	}
	return "", fmt.Errorf("${%s} is not defined: give -D%s=…, an environment variable, a property file, or ${%s:default}", name, name, name)
}

// otherSources are the words by which other programs say where a value is from.
var otherSources = []string{"env", "ENV", "sys", "sysenv", "java", "systemProperties", "systemEnvironment"}

// otherForm returns how a placeholder is written here that a shell or another
// program would understand, or "".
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
	if def != "" && strings.ContainsRune("-=?+", rune(def[0])) && strings.Trim(def[1:], "0123456789") != "" && // -1 is a default,
		!strings.Contains(def[1:], "=") { // and so are options of a URI
		return fmt.Sprintf("${%s:%s}", name, def[1:])
	}
	return ""
}

// closing gives the length of the text up to the brace that closes it, or -1.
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
