package config

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

// errExpression is for what is not understood of Spring's language.
var errExpression = errors.New("this expression in #{…} is not understood: a variable or property is written ${NAME}")

// An expression is what stands in #{…}. Of Spring's language it has what files read variables and
// properties with: systemEnvironment['X'], systemProperties['x'], environment['x'], a bean of properties,
// System.getenv, the name of this host, and texts, with +, ==, !=, ?: and ? : between them. Its methods
// return nil for null.
type expression struct {
	l         *loader
	rest      string
	depth     int
	undefined string // the last name that has no value
}

// expand replaces ${…}, and #{…} in what comes out, as Spring does. An expression that is not understood
// stays: a password may look like one, and any other value is refused by inspect.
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
		x := expression{l: l, rest: inside}
		value, err := x.choice()
		switch {
		case err != nil || !x.take("}"):
			out.WriteString("#{")
			text = inside
		case value == nil:
			return "", fmt.Errorf("an expression in #{…} has no value, as %q is not defined", clip(x.undefined))
		default:
			out.WriteString(*value)
			text = x.rest
		}
	}
}

// take goes on behind a token, if that is next.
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
	if value != nil && *value == "true" {
		return yes, err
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
	same := left == nil && right == nil || left != nil && right != nil && *left == *right
	answer := strconv.FormatBool(same == equal)
	return &answer, err
}

func (x *expression) sum() (*string, error) {
	value, err := x.operand()
	for err == nil && x.take("+") {
		var more *string
		if more, err = x.operand(); value != nil && more != nil {
			both := *value + *more
			value = &both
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
	case "systemProperties", "environment":
		return x.member(x.l.props.lookup)
	case "T":
		return x.javaCall()
	default:
		if _, err := strconv.Atoi(name); err == nil {
			return &name, nil
		}
		if all := x.l.propertiesOf(strings.TrimPrefix(name, "@")); all != nil {
			return x.member(func(key string) (string, bool) { v, ok := all[key]; return v, ok })
		}
		return nil, errExpression
	}
}

// ofJava reads what one of Java's classes is asked for.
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
	return x.member(x.l.props.lookup)
}

// member reads which property is meant: ['x'], .x, or .getProperty('x', 'default').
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
		return &value, nil
	}
	x.undefined = key
	return other, nil
}

// text reads a text in quotes. Two of them within it are one.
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

// propertiesOf returns the properties of a bean that has some, else nil.
func (l *loader) propertiesOf(id string) map[string]string {
	bean := l.beansByID[id]
	if bean == nil || bean.name != "properties" && !strings.HasSuffix(bean.attr("class"), "PropertiesFactoryBean") {
		return nil
	}
	all := l.beanProperties[bean]
	if all == nil {
		all = map[string]string{}
		l.beanProperties[bean], l.beansUsed[bean] = all, true
		l.propertiesInto(bean, all)
	}
	return all
}
