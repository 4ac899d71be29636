package message

import (
	"fmt"
	"os"
	"regexp"
	"testing"
)

func TestPrefix(t *testing.T) {
	first := ProcessIDPrefix()
	if want := fmt.Sprintf(`^ID:.*-%d-\d{13}$`, os.Getpid()); !regexp.MustCompile(want).MatchString(first) {
		t.Errorf("got %q, want a match for %s", first, want)
	}
	if second := ProcessIDPrefix(); second != first {
		t.Errorf("the prefix changed from %q to %q", first, second)
	}
}
