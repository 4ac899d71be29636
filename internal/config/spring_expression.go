package config

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

// errExpression means that a Spring expression is outside the supported subset.
var errExpression = errors.New("this expression in #{…} is not supported: write a variable or property as ${NAME}")

// An expression parses and evaluates the text inside #{…}. It supports the subset of Spring's
// expression language that reads variables and properties: systemEnvironment['X'],
// systemProperties['x'], environment['x'], properties beans, System.getenv, the local host name and
// string literals. The operators are +, ==, !=, ?: and ? :. The methods return nil for null.
type expression struct {
	l         *loader
	rest      string
	depth     int
	numbers   []*string // the values that are integer literals
	undefined string    // the last name that had no value

	hasFallback bool // the expression may have a value although a property is not defined
}

// appendedNull marks the place in a sum where Spring writes "null". The sum may be in a branch that is not selected.
const appendedNull = "\x00"

// expand replaces ${…} in text, and then #{…} in the result, as Spring does. An unsupported
// expression is left unchanged, because a password may look like an expression. checkValue later
// refuses such an expression in values other than secrets.
func (l *loader) expand(text string) (string, error) {
	text, err := l.props.expand(text)
	if err != nil {
		return "", err
	}
	var out strings.Builder
	for {
		before, inside, found := strings.Cut(text, "#{")
		out.WriteString(before)
		if !found {
			return out.String(), nil
		}
		body, _, _ := strings.Cut(inside, "}")
		x := expression{l: l, rest: inside, hasFallback: strings.ContainsAny(body, "?,=")}
		value, err := x.choice()
		switch {
		case err != nil || !x.take("}"):
			out.WriteString("#{")
			text = inside
		case value == nil, strings.Contains(*value, appendedNull) && !l.props.tunes:
			return "", fmt.Errorf("an expression in #{…} has no value, because %q is not defined", clip(x.undefined))
		default:
			out.WriteString(strings.ReplaceAll(*value, appendedNull, ""))
			text = x.rest
		}
	}
}

// take consumes token if it comes next, and reports whether it did.
func (x *expression) take(token string) bool {
	rest, ok := strings.CutPrefix(strings.TrimLeft(x.rest, " \t\n"), token)
	if ok {
		x.rest = rest
	}
	return ok
}

// choice reads a whole expression.
func (x *expression) choice() (*string, error) {
	if x.depth++; x.depth > maxExpansionDepth {
		return nil, errExpression
	}
	defer func() { x.depth-- }()
	value, err := x.comparison()
	if err != nil {
		return nil, err
	}
	if x.take("?:") {
		other, err := x.choice()
		if value == nil || *value == "" {
			value = other
		}
		return value, err
	}
	if !x.take("?") {
		return value, nil
	}
	yes, err := x.choice()
	if err != nil || !x.take(":") {
		return nil, errExpression
	}
	no, err := x.choice()
	if value != nil {
		if holds, _ := parseBool(*value); holds {
			return yes, err
		}
	}
	return no, err
}

func (x *expression) comparison() (*string, error) {
	left, err := x.sum()
	equal := x.take("==")
	if err != nil || !equal && !x.take("!=") {
		return left, err
	}
	right, err := x.sum()
	if left != nil && right != nil && *left == *right && slices.Contains(x.numbers, left) != slices.Contains(x.numbers, right) {
		return nil, errExpression // in Spring, a text never equals a number
	}
	same := left == nil && right == nil || left != nil && right != nil && *left == *right
	answer := strconv.FormatBool(same == equal)
	return &answer, err
}

func (x *expression) sum() (*string, error) {
	value, err := x.operand()
	for err == nil && x.take("+") {
		var more *string
		if more, err = x.operand(); value != nil && more != nil {
			if slices.Contains(x.numbers, value) && slices.Contains(x.numbers, more) {
				return nil, errExpression // Spring adds numbers
			}
			both := *value + *more
			value = &both
		} else if err == nil && value != nil {
			partial := *value + appendedNull
			value = &partial
		}
	}
	return value, err
}

func (x *expression) operand() (*string, error) {
	if x.take("(") {
		value, err := x.choice()
		if !x.take(")") {
			err = errExpression
		}
		return value, err
	}
	if text, ok := x.text(); ok {
		return &text, nil
	}
	switch name := x.word(); name {
	case "null":
		return nil, nil
	case "systemEnvironment":
		return x.member(x.l.env)
	case "environment":
		defer x.l.props.enterEnvironment()()
		return x.member(x.systemProperty)
	case "systemProperties":
		return x.member(x.systemProperty)
	case "T":
		return x.javaCall()
	default:
		if n, err := strconv.Atoi(name); err == nil && name == strconv.Itoa(n) {
			x.numbers = append(x.numbers, &name)
			return &name, nil
		}
		if all := x.l.propertiesOf(strings.TrimPrefix(name, "@")); all != nil {
			return x.member(func(key string) (string, bool) {
				v, ok := all[key]
				if !x.l.hasKnownSyntax(x.l.beansByID[strings.TrimPrefix(name, "@")]) {
					x.l.props.differs(key, v, "the bean "+clip(name)+" is not fully supported, and may give it another value: write the value itself")
				}
				x.l.props.doubtful = x.l.props.doubtful || !ok
				return v, ok
			})
		}
		return nil, errExpression
	}
}

// systemProperty looks a property up in all sources. In Spring, an expression does not see those of the configurers,
// and only the Environment has variables.
func (x *expression) systemProperty(name string) (string, bool) {
	p := x.l.props
	ours, ok := p.lookup(name)
	if !ok && !p.tunes {
		p.unset = append(p.unset, name)
	}
	java := *p
	java.configurers = nil
	if !p.inEnvironment && p.builtin[name] == "" {
		java.environ = noVariables
	}
	if theirs, found := java.peek(name); theirs != ours && (found || x.hasFallback) {
		p.differs(name, ours, "in ActiveMQ, this expression does not see the source of the value: write a placeholder, or remove the property")
	}
	return ours, ok
}

// javaCall evaluates a call of a supported static Java method.
func (x *expression) javaCall() (*string, error) {
	switch {
	case x.take("(java.net.InetAddress).getLocalHost().getHostName()"), x.take("(java.net.InetAddress).localHost.hostName"):
		name, err := os.Hostname()
		return &name, err
	case !x.take("(java.lang.System)") && !x.take("(System)"):
		return nil, errExpression
	case strings.HasPrefix(x.rest, ".getenv("):
		return x.member(x.l.env)
	}
	return x.member(x.systemProperty)
}

// member parses a property access and looks up its value: ['x'], .x, or .getProperty('x',
// 'default').
func (x *expression) member(of func(string) (string, bool)) (other *string, err error) {
	key, quoted := "", false
	if x.take("[") {
		if key, quoted = x.text(); !quoted {
			key = x.word()
		}
		quoted = x.take("]")
	} else if x.take(".") {
		if key, quoted = x.word(), true; x.take("(") {
			if !slices.Contains([]string{"get", "getOrDefault", "getProperty", "getenv"}, key) {
				return nil, errExpression
			}
			if key, quoted = x.text(); x.take(",") {
				other, err = x.choice()
			}
			quoted = quoted && x.take(")")
		}
	}
	if err != nil || !quoted || key == "" {
		return nil, errExpression
	}
	if value, ok := of(key); ok {
		x.l.props.noteIfEmpty(key, value)
		return &value, nil
	}
	x.undefined = key
	return other, nil
}

// text reads a quoted string. A doubled quote inside the string is a literal quote.
func (x *expression) text() (string, bool) {
	quote := `"`
	if !x.take(quote) {
		if quote = "'"; !x.take(quote) {
			return "", false
		}
	}
	var out strings.Builder
	for {
		part, rest, closed := strings.Cut(x.rest, quote)
		out.WriteString(part)
		if x.rest = rest; !closed || !strings.HasPrefix(rest, quote) {
			return out.String(), closed
		}
		out.WriteString(quote)
		x.rest = rest[1:]
	}
}

// word reads a name or a number.
func (x *expression) word() string {
	x.take("")
	rest := strings.TrimLeft(x.rest, "@_0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ")
	word := x.rest[:len(x.rest)-len(rest)]
	x.rest = rest
	return word
}

// propertiesOf returns the properties of a properties bean, or nil if id is not such a bean.
func (l *loader) propertiesOf(id string) map[string]string {
	bean := l.beansByID[id]
	if bean == nil || !isPropertiesBean(bean) {
		return nil
	}
	all := l.beanProperties[bean]
	if all == nil {
		all = l.beanValues(bean)
		l.beanProperties[bean], l.beansUsed[bean] = all, true
	}
	return all
}
