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
		{Connector: "stuck", URL: "tcp://c", Connected: true, Blocked: true},
		{Connector: "login", URL: "tcp://d", Refused: true},
	})
	want := []string{"the bridge stuck to tcp://c cannot forward some messages", "the bridge login to tcp://d is refused"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
