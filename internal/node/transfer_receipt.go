package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/forward"
)

// receiptTimeout limits the wait for a new master to import the handover and to resume the edges.
const receiptTimeout = 5 * time.Second

// edgeBacklogs are the messages of the last handover that are lost unless their edges resume.
type edgeBacklogs struct {
	byMember map[string]int64
	late     int64 // the report already counts these as discarded
}

// lost returns the further messages that are lost if only the edges of the given members have resumed.
func (b *edgeBacklogs) lost(resumed []string) (n int64) {
	for member, messages := range b.byMember {
		if !slices.Contains(resumed, member) {
			n += messages
		}
	}
	return n - b.late
}

// checkReceipt asks the new master how many messages of the last transfer it has kept, and corrects the report.
// term is the term that the transfer has ended. The error describes the messages that the new master has discarded.
func (n *Node) checkReceipt(ctx context.Context, term uint64) error {
	last := n.lastTransfer.Load()
	if last == nil || last.Messages == 0 {
		return nil
	}
	report := *last
	defer n.lastTransfer.CompareAndSwap(last, &report)
	next, err := n.masterStatus(ctx)
	if err == nil && next.Term != term+1 {
		err = errors.New("another election has followed")
	} else if err == nil && next.Inherited == nil {
		err = errors.New("it no longer serves")
	}
	if err != nil {
		report.Unconfirmed = err.Error()
		n.log.Warn("Planned transfer: the next master has not confirmed the messages", "reason", err)
		return nil
	}
	lost := max(report.Messages-*next.Inherited, n.edgeBacklogs.Load().lost(next.ResumedEdges)) // both can count a message
	if lost <= 0 {
		return nil
	}
	report.Messages -= lost
	addLoss(&report, lost, next.Node+" could not restore their queues, subscriptions or connections: see its log, and compare the nodes' configurations")
	n.log.Warn("Planned transfer: messages were discarded", "discarded", report.Discarded, "reason", report.Reason)
	return fmt.Errorf("leadership was transferred, but %d messages were discarded: %s", report.Discarded, report.Reason)
}

// masterStatus waits until a master serves, and returns its status. Unlike management.dial, it also waits during a stop.
func (n *Node) masterStatus(ctx context.Context) (s console.Status, err error) {
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(receiptTimeout))
	defer cancel()
	stream, again, err := n.management.dialOnce(ctx, forward.Master)
	for again && timing.Sleep(ctx, redialInterval) == nil {
		stream, again, err = n.management.dialOnce(ctx, forward.Master)
	}
	if stream == nil {
		return n.Status(), err
	}
	defer stream.Close()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "/api/v1/cluster", nil)
	if err != nil {
		return s, err
	}
	response, err := forward.Over(stream).RoundTrip(forward.WithCaller(request, forward.Caller{Name: "transfer", Source: "node", Port: forward.Socket}))
	if err != nil {
		return s, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return s, fmt.Errorf("status %s", response.Status)
	}
	err = json.NewDecoder(response.Body).Decode(&s)
	return s, err
}
