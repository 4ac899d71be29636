package master

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/storage/store"
)

// A failure that is caused by the loss of leadership is not logged.
func TestLogFailure(t *testing.T) {
	var log bytes.Buffer
	ctx, cancel := context.WithCancel(t.Context())
	ms := &master{cfg: &Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, ctx: ctx}
	ms.logFailure(store.ErrUnknown, "unknown")
	ms.logFailure(fmt.Errorf("wrapped: %w", store.ErrRefused), "refused")
	ms.logFailure(broker.ErrNotMaster, "deposed")
	if log.Len() > 0 {
		t.Errorf("logged: %s", &log)
	}
	ms.logFailure(errors.New("the disk is full"), "cannot create", "queue", "q")
	if !strings.Contains(log.String(), `level=ERROR msg="cannot create" queue=q err="the disk is full"`) {
		t.Errorf("logged: %q", &log)
	}
	cancel()
	log.Reset()
	if ms.logFailure(errors.New("closed"), "late"); log.Len() > 0 {
		t.Errorf("logged after the stop: %s", &log)
	}
}
