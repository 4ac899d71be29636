package cli

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/console"
)

func TestBridgeFaults(t *testing.T) {
	got := bridgeFaults([]console.Bridge{
		{Connector: "up", URL: "tcp://a", Connected: true, Trouble: "message 1 is dead-lettered"},
		{Connector: "down", URL: "tcp://b"},
		{Connector: "refused", URL: "tcp://c", Connected: true, Blocked: true},
	})
	want := []string{"the bridge down to tcp://b is not connected", "the bridge refused to tcp://c cannot forward some messages"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
