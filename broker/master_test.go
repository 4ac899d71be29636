package broker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/quorate/quorate/store"
)

// What the next master does anyway is no error of this one.
func TestLogFailure(t *testing.T) {
	var log bytes.Buffer
	ctx, cancel := context.WithCancel(t.Context())
	r := &master{cfg: &Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, ctx: ctx}
	r.logFailure(store.ErrUnknown, "unknown")
	r.logFailure(fmt.Errorf("in it: %w", store.ErrRefused), "refused")
	r.logFailure(ErrNotMaster, "deposed")
	if log.Len() > 0 {
		t.Errorf("logged: %s", &log)
	}
	r.logFailure(errors.New("the disk is full"), "cannot dig", "queue", "q")
	if !strings.Contains(log.String(), `level=ERROR msg="cannot dig" queue=q err="the disk is full"`) {
		t.Errorf("logged: %q", &log)
	}
	cancel()
	log.Reset()
	if r.logFailure(errors.New("closed"), "late"); log.Len() > 0 {
		t.Errorf("logged after the end: %s", &log)
	}
}
