package mqtt

import "testing"

func TestOnlyWildcardsHideReservedTopics(t *testing.T) {
	for filter, want := range map[string]bool{"#": true, "VirtualTopic/+/b": true, "$a/+": false, "VirtualTopic/$a/+": false} {
		if hidden(filter, "$a/b") != want {
			t.Errorf("%s hides $a/b: %v", filter, !want)
		}
	}
}
