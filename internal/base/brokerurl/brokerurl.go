// Package brokerurl splits ActiveMQ's composite URLs, such as
//
//	failover:(tcp://a:61616,tcp://b:61616)?randomize=false
//	static:(failover:(tcp://a:61616,tcp://b:61616),tcp://c:61616)
//
// into addresses and a query. The caller removes the scheme first, and
// interprets the addresses and options itself. Errors never contain the input,
// which may hold passwords.
package brokerurl

import (
	"errors"
	"strings"
)

var (
	// ErrUnclosed means that the opening bracket has no closing bracket.
	ErrUnclosed = errors.New("the bracket is not closed")
	// ErrEmpty means that the brackets contain no address.
	ErrEmpty = errors.New("the list contains no address")
)

// A TrailingError means that text other than "?options" follows the closing bracket.
type TrailingError struct{ Text string }

func (*TrailingError) Error() string { return "only ?options may follow the closing bracket" }

// SplitNested splits the text after "scheme:" in the URI of a network connector.
// An address may itself be a composite URL, and is returned whole. Empty
// addresses are skipped. Text that does not start with a bracket is one address.
func SplitNested(text string) (addresses []string, query string, err error) {
	list := strings.TrimPrefix(text, "//")
	if !strings.HasPrefix(list, "(") {
		list, query, _ = strings.Cut(list, "?")
		return []string{list}, query, nil
	}
	depth, from := 0, 1
	for i, r := range list {
		switch r {
		case '(':
			depth++
		case ')':
			depth--
		}
		if depth == 1 && r == ',' || depth == 0 {
			if address := list[from:i]; address != "" {
				addresses = append(addresses, address)
			}
			from = i + 1
		}
		if depth > 0 {
			continue
		}
		query, ok := strings.CutPrefix(list[i+1:], "?")
		switch {
		case !ok && query != "":
			return nil, "", &TrailingError{query}
		case addresses == nil:
			return nil, "", ErrEmpty
		}
		return addresses, query, nil
	}
	return nil, "", ErrUnclosed
}

// SplitFlat splits the text after "failover:" in a client's URL. The brackets
// are optional and do not nest, so an option value may contain brackets: the
// list ends at the last ")". Spaces around addresses and trailing commas are
// removed. Other empty addresses are returned for the caller to reject. The only
// error is [ErrUnclosed].
func SplitFlat(text string) (addresses []string, query string, err error) {
	list := strings.TrimPrefix(text, "//")
	if strings.HasPrefix(list, "(") {
		inside, rest, closed := strings.CutLast(list[1:], ")")
		if !closed {
			return nil, "", ErrUnclosed
		}
		list, query = inside, strings.TrimPrefix(rest, "?")
	} else {
		list, query, _ = strings.Cut(list, "?")
	}
	for address := range strings.SplitSeq(strings.TrimRight(list, ", "), ",") {
		addresses = append(addresses, strings.TrimSpace(address))
	}
	return addresses, query, nil
}
