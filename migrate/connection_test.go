package migrate

import "testing"

// Run retries after a lost connection, so it would repeat a permanent error for ever.
func TestConnectionThatIsClosedTwiceIsNotLost(t *testing.T) {
	from, _, _ := startBrokers(t)
	conn := from.client("c")
	m := &mover{conns: []*connection{conn}}
	conn.disconnect()
	if m.close(); m.connectionLost() {
		t.Error("the connection counts as lost")
	}
}
