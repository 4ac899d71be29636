package load

import (
	"testing"

	"github.com/quorate/quorate/internal/testkit/checker"
)

func TestCopies(t *testing.T) {
	var c copies
	for _, x := range []struct {
		id   string
		want string
	}{{"a", "p:4"}, {"b", "p:5"}, {"a", "p:4"}, {"c", "p:6"}, {"b", "p:5"}, {"d", "p copy 4 of:4"}} {
		if got := c.key(checker.Key{Producer: "p", Seq: 4}, x.id, 3).String(); got != x.want {
			t.Errorf("%s is %s, want %s", x.id, got, x.want)
		}
	}
	for i := range 3 * maxTracked {
		c.key(checker.Key{Producer: "p", Seq: 7 + 3*i}, "a", 3)
	}
	if n := len(c.ids); n > maxTracked+1 {
		t.Errorf("%d messages are tracked, which exceeds the limit", n)
	}
}
