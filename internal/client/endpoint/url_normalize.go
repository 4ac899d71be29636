package endpoint

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
)

// multipleAddresses matches the start of a second address in a string that should hold one.
var multipleAddresses = regexp.MustCompile(`[,;]\s*([a-z+]+://|[\w.-]+:\d)`)

// normalizeURL removes spaces and quotes around a broker URL, and converts a failover scheme to
// lower case.
func normalizeURL(s string) string {
	s = strings.TrimSpace(s)
	if len(s) > 1 && (s[0] == '"' || s[0] == '\'') && s[len(s)-1] == s[0] {
		s = strings.TrimSpace(s[1 : len(s)-1])
	}
	if scheme, rest, ok := strings.Cut(s, ":"); ok && strings.EqualFold(scheme, "failover") {
		return "failover:" + rest
	}
	return s
}

// addressError returns an error that explains why s is not a valid broker address.
func addressError(s string) error {
	const want = "use tcp://host:61616 or stomp://host:61613, or for TLS ssl://host:61617 or stomp+ssl://host:61614"
	address, _, _ := strings.Cut(s, "?")
	if multipleAddresses.MatchString(address) {
		return errors.New("several addresses need failover:(…,…), with commas between them")
	}
	if u, err := url.Parse("tcp://" + s); err == nil && !strings.Contains(address, "/") && strings.Count(address, ":") == 1 && u.Port() != "" {
		return fmt.Errorf("the protocol is missing: write stomp://%s or tcp://%[1]s", s)
	}
	return errors.New(want)
}
