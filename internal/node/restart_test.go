package node

import (
	"context"
	"errors"
	"log/slog"
	"testing"
)

func TestStopOverridesRestart(t *testing.T) {
	n := &Node{log: slog.New(slog.DiscardHandler), stopAsked: make(chan struct{}), stop: make(chan struct{})}
	request, answered := context.WithCancel(t.Context())
	if n.Restart(request); n.stopRequested() {
		t.Error("the node stops before it has answered")
	}
	answered()
	<-n.stop
	if err := n.restartOr(t.Context(), nil); !errors.Is(err, ErrAgain) {
		t.Errorf("after a restart: %v, want ErrAgain", err)
	}
	n.Stop()
	if err := n.restartOr(t.Context(), nil); err != nil {
		t.Errorf("after a stop during the restart: %v, want nil", err)
	}
}
