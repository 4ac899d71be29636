package install

import (
	"strings"
	"testing"
)

// The template unit must differ from the plain unit only in its paths, so that both get every
// change to the limits and the sandbox.
func TestTemplateUnitMatchesPlainUnit(t *testing.T) {
	want := strings.NewReplacer(
		"message broker", "message broker, cluster %i",
		"/etc/default/quorate", "/etc/default/quorate-%i",
		"/etc/quorate/", "/etc/quorate/%i/",
		"/var/lib/quorate", "/var/lib/quorate-%i",
		"quorate.log", "quorate-%i.log",
		"StateDirectory=quorate", "StateDirectory=quorate-%i",
	).Replace(read("../../deploy/package/quorate.service"))
	_, got, _ := strings.Cut(read("../../deploy/package/quorate@.service"), "\n") // the first line is a comment
	if got != want {
		t.Errorf("quorate@.service should be:\n%s", want)
	}
}
