package console

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
)

// fakeManagedNode is a fakeNode that also supports the requests of the first release.
type fakeManagedNode struct{ fakeNode }

func (s *fakeManagedNode) Destinations() ([]Destination, error) {
	return []Destination{{Name: "queue://q", Pending: 3}}, s.err
}

func (s *fakeManagedNode) Groups(_ context.Context, queue string) ([]Group, error) {
	return []Group{{Name: "g of " + queue}}, s.err
}

func (s *fakeManagedNode) Jobs(after JobPlace, n int) ([]Job, error) {
	return []Job{{JobPlace: JobPlace{after.Due + 1, after.ID + uint64(n)}}}, s.err
}

func (s *fakeManagedNode) Operate(_ context.Context, o Operation) (string, error) {
	return o.Do + " " + o.Queue, s.err
}

// TestLegacyRequests sends the requests that programs written for the first release use.
func TestLegacyRequests(t *testing.T) {
	n := &fakeManagedNode{}
	c := serve(t, filepath.Join(t.TempDir(), "s"), n)
	ctx := t.Context()
	if list, err := c.Destinations(ctx); err != nil || len(list) != 1 || list[0].Pending != 3 {
		t.Errorf("destinations %+v, %v", list, err)
	}
	if list, err := c.Groups(ctx, "a b&c"); err != nil || len(list) != 1 || list[0].Name != "g of a b&c" {
		t.Errorf("groups %+v, %v", list, err)
	}
	if list, err := c.Jobs(ctx, JobPlace{Due: 7, ID: 1}); err != nil || len(list) != 1 || list[0].JobPlace != (JobPlace{8, 1 + jobsPageSize}) {
		t.Errorf("jobs %+v, %v", list, err)
	}
	if summary, err := c.Operate(ctx, Operation{Do: "purge", Queue: "q"}); err != nil || summary != "purge q" {
		t.Errorf("operation %q, %v", summary, err)
	}
	for field, value := range map[string]string{"selector": "a = 1", "group": "g", "job": "j", "at": "2026-01-31T00:00:00Z"} {
		if c.Ask(ctx, "POST", "/operate", map[string]string{"do": "purge", "queue": "q", field: value}, nil) == nil {
			t.Errorf("a purge has ignored the field %s", field)
		}
	}
	n.err = errors.New("q is not there")
	if _, err := c.Operate(ctx, Operation{Do: "purge", Queue: "q"}); err == nil || err.Error() != n.err.Error() {
		t.Errorf("operation: %v", err)
	}
}
