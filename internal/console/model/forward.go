package model

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/console/forward"
)

// ErrUnavailable is returned when the node that has to answer a request cannot be reached.
var ErrUnavailable = errors.New("the request was not executed")

// UnknownOutcome ends the error of a request that may have been executed.
const UnknownOutcome = "the outcome is unknown, so check the result before you repeat a change"

// Reach is the forward.Dial of this node, also outside a cluster.
func (m *Model) Reach(ctx context.Context, member string) (net.Conn, error) {
	if m.Dial != nil {
		return m.Dial(ctx, member)
	}
	if member != forward.Master && member != forward.Elected && member != m.Status().Node {
		return nil, fmt.Errorf("%w: this node has no connection to %.100q", ErrUnavailable, member)
	}
	return nil, nil
}

// requestIDs holds the latest ids that Once has accepted.
type requestIDs struct {
	mu   sync.Mutex
	ids  [1024]string
	next int
}

// Once accepts a request id of the form TERM-TEXT only once, and only in that term. A browser repeats
// a request by itself if its connection breaks, and a load balancer then passes it to another node.
func (m *Model) Once(id string) error {
	text, unique, _ := strings.Cut(id, "-")
	term, err := strconv.ParseUint(text, 10, 64)
	if err != nil || unique == "" || len(id) > 100 {
		return fmt.Errorf("%w: the request id %.100q must be the master's term, a hyphen and a unique text, in at most 100 bytes", ErrBad, id)
	}
	if term != m.Status().Term {
		return errors.New("the master has changed since this request was first sent: " + UnknownOutcome)
	}
	r := &m.requests
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.Contains(r.ids[:], id) {
		return errors.New("this request has arrived before, and is not executed again: " + UnknownOutcome)
	}
	r.ids[r.next], r.next = id, (r.next+1)%len(r.ids)
	return nil
}
