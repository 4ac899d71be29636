package config

import (
	"strings"
	"testing"
)

// A failed reload writes its error to the node's log and to the audit log.
func TestSyntaxErrorsHidePasswords(t *testing.T) {
	for _, password := range []string{"a&hunter", "a&hunter;b", "a&#hunter", "a<hunter", `a"hunter`} {
		document := "<broker>\n" + networkConnector(`uri="static:(tcp://east:61616)" password="`+password+`"`) + "</broker>"
		_, _, err := Load(Sources{File: "activemq.xml", document: []byte(document)})
		if err == nil || strings.Contains(err.Error(), "hunter") || !strings.Contains(err.Error(), "line 2") {
			t.Errorf("%s: got %v, want an error with the line and without the password", password, err)
		}
	}
}
