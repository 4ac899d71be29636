package master

import (
	"strings"
	"testing"
)

func TestOversizedStateRecordAffectsNoOther(t *testing.T) {
	r, largest := newRig(t, nil), strings.Repeat("x", maxStateRecord-1)
	state := &r.b.current().retained.state
	state.awaitLoaded()
	state.set(brokerRecords, "a", largest+largest)
	state.set(brokerRecords, "b", largest)
	r.must(state.sync("test"))
	r.failover()
	state = &r.b.current().retained.state
	if state.awaitLoaded(); state.get(brokerRecords, "a") != "" || state.get(brokerRecords, "b") != largest {
		t.Error("the next master must have only the record that fits")
	}
}
