package kahadb

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

// The redelivery plugin of ActiveMQ 5.15 schedules each copy of a virtual topic's message under the message's id.
func TestJobsWithTheSameID(t *testing.T) {
	number := func(field protowire.Number, n int64) string {
		return string(protowire.AppendVarint(protowire.AppendTag(nil, field, protowire.VarintType), uint64(n)))
	}
	s := &schedule{jobs: map[string][]content.Job{}}
	for i, step := range []struct {
		command      byte
		fields, want string
	}{
		{cmdAddJob, number(9, 10), "[10]"},
		{cmdAddJob, number(9, 20), "[10 20]"},
		{cmdAddJob, number(9, 20), "[10 20 20]"},
		{cmdRemoveJob, number(3, 20), "[10 20]"},
		{cmdAddJob, number(9, 30), "[10 20 30]"},
		{cmdRescheduleJob, number(3, 20) + number(4, 25), "[10 25 30]"},
		{cmdRemoveJob, number(3, 5), "[10 25 30]"},
		{cmdRemoveJob, number(3, 25), "[10 30]"},
		{cmdRemoveJob, number(3, anyTime), "[30]"},
	} {
		if err := s.apply(record{at: location(i + 1), command: step.command, data: []byte(text(2, "id") + step.fields)}); err != nil {
			t.Fatal(err)
		}
		var times []int64
		for _, j := range s.jobs["id"] {
			times = append(times, j.Next)
		}
		if got := fmt.Sprint(times); got != step.want {
			t.Fatalf("after record %d the jobs are due at %s, want %s", i, got, step.want)
		}
	}
	s.add(content.Job{ID: "id", Next: 30, Message: ref(20, 0)})
	s.add(content.Job{ID: "id", Next: 30, Message: ref(20, 0)})
	if i := s.find("id", 30, 21); i != 0 || len(s.jobs["id"]) != 2 {
		t.Errorf("found job %d of %v, want the first of two", i, s.jobs["id"])
	}
}
