package rig

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestRun(t *testing.T) {
	var order []string
	var out bytes.Buffer
	err := Run(t.Context(), t.TempDir(), &out, func(t testing.TB) {
		t.Cleanup(func() { order = append(order, "first") })
		t.Cleanup(func() { order = append(order, "second"); t.Fatal("in a cleanup") })
		t.Log("a line")
		t.Errorf("%d is wrong", 7)
		t.Fatal("the end")
		order = append(order, "never")
	})
	if !slices.Equal(order, []string{"second", "first"}) {
		t.Errorf("cleanups ran as %v", order)
	}
	if err == nil || err.Error() != "7 is wrong\nthe end\nin a cleanup" {
		t.Errorf("reported: %v", err)
	}
	if !strings.HasPrefix(out.String(), "a line\n7 is wrong\n") {
		t.Errorf("logged: %q", out.String())
	}
}

func TestRunSkips(t *testing.T) {
	var out bytes.Buffer
	err := Run(t.Context(), t.TempDir(), &out, func(t testing.TB) { t.Skip("no root") })
	if !errors.Is(err, ErrSkipped) || !strings.Contains(err.Error(), "no root") {
		t.Errorf("a skipped run returned %v", err)
	}
}
