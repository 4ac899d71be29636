package client

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// This file converts the values of properties and maps between the application's types and those of package openwire.

// maxNesting is the deepest nesting of maps and lists that the broker accepts. It also stops a map that contains itself.
const maxNesting = 16

// wireMap converts a map at the given level of nesting. Its error begins with the name of the entry.
func wireMap(m map[string]any, level int) ([]wire.Property, error) {
	all := make([]wire.Property, 0, len(m))
	for name, v := range m {
		v, err := wireValue(v, level)
		if err == nil {
			err = checkText(name)
		}
		if err != nil {
			return nil, fmt.Errorf("%q: %w", name, err)
		}
		all = append(all, wire.Property{Name: name, Value: v})
	}
	slices.SortFunc(all, func(a, b wire.Property) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

func wireValue(value any, level int) (_ any, err error) {
	switch v := value.(type) {
	case nil, bool, int8, int16, int32, int64, float32, float64, Char, []byte:
		return value, nil
	case string:
		return value, checkText(v)
	case int: // Java reads an int as a long too, but no long as an int
		if v < math.MinInt32 || v > math.MaxInt32 {
			return int64(v), nil
		}
		return int32(v), nil
	case map[string]any:
		if level < maxNesting {
			return wireMap(v, level+1)
		}
	case []any:
		if level < maxNesting {
			list := make([]any, len(v))
			for i := 0; i < len(v) && err == nil; i++ {
				list[i], err = wireValue(v[i], level+1)
			}
			return list, err
		}
	default:
		return nil, fmt.Errorf("JMS has no type for %T: convert the value, for example to int64 or string", value)
	}
	return nil, fmt.Errorf("maps and lists are nested more than %d levels deep", maxNesting)
}

// checkText refuses a string that a Java consumer would receive with replacement characters.
func checkText(s string) error {
	if !utf8.ValidString(s) {
		return errors.New("a string is not valid UTF-8")
	}
	return nil
}

// goMap is the inverse of wireMap. If a name is repeated, the first value counts, as in selectors.
func goMap(entries []wire.Property) map[string]any {
	m := make(map[string]any, len(entries))
	for _, e := range slices.Backward(entries) {
		m[e.Name] = goValue(e.Value)
	}
	return m
}

func goValue(value any) any {
	switch v := value.(type) {
	case []wire.Property:
		return goMap(v)
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = goValue(v[i])
		}
		return list
	}
	return value
}

// hasList reports whether a map contains a list at any level.
func hasList(entries []wire.Property) bool {
	return slices.ContainsFunc(entries, func(e wire.Property) bool {
		_, isList := e.Value.([]any)
		nested, _ := e.Value.([]wire.Property)
		return isList || hasList(nested)
	})
}
