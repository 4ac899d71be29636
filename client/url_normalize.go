package client

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
)

// several finds a second address where one is wanted.
var multipleAddresses = regexp.MustCompile(`[,;]\s*([a-z+]+://|[\w.-]+:\d)`)

// tidy returns a broker URL without the blanks and quotes around it, and its first
// scheme in small letters.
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

// explainAddress says what is wrong with an address that is none.
func addressError(s string) error {
	const want = "it should be like tcp://host:61616 or stomp://host:61613, with TLS ssl://host:61617 or stomp+ssl://host:61614"
	address, _, _ := strings.Cut(s, "?")
	if multipleAddresses.MatchString(address) {
		return errors.New("several addresses need failover:(…,…), with commas between them")
	}
	if u, err := url.Parse("tcp://" + s); err == nil && !strings.Contains(address, "/") && strings.Count(address, ":") == 1 && u.Port() != "" {
		return fmt.Errorf("the protocol is missing: write stomp://%s or tcp://%[1]s", s)
	}
	return errors.New(want)
}
