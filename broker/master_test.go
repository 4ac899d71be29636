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
func TestComplaints(t *testing.T) {
	var log bytes.Buffer
	ctx, cancel := context.WithCancel(t.Context())
	r := &reign{cfg: &Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, ctx: ctx}
	r.complain(store.ErrUnknown, "unknown")
	r.complain(fmt.Errorf("in it: %w", store.ErrRefused), "refused")
	r.complain(ErrNotMaster, "deposed")
	if log.Len() > 0 {
		t.Errorf("logged: %s", &log)
	}
	r.complain(errors.New("the disk is full"), "cannot dig", "queue", "q")
	if !strings.Contains(log.String(), `level=ERROR msg="cannot dig" queue=q err="the disk is full"`) {
		t.Errorf("logged: %q", &log)
	}
	cancel()
	log.Reset()
	if r.complain(errors.New("closed"), "late"); log.Len() > 0 {
		t.Errorf("logged after the end: %s", &log)
	}
}
