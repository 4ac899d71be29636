package console

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// A Handover reports what a planned transfer did with the messages that were only in the master's
// memory or in its temporary storage.
type Handover struct {
	At            time.Time `json:"at"`
	Messages      int64     `json:"messages"`         // messages that were passed on to the next master
	Bytes         int64     `json:"bytes"`            // their size
	Temporary     int       `json:"temporary"`        // temporary destinations that were passed on
	Subscriptions int       `json:"subscriptions"`    // non-durable subscriptions that were passed on
	Discarded     int64     `json:"discarded"`        // messages that were not passed on
	Reason        string    `json:"reason,omitempty"` // why messages were discarded, or why nothing could be passed on

	// Cut counts the connections that were closed while their clients were still sending.
	Cut int64 `json:"cut,omitempty"`
	// Missed counts the messages that arrived during the transfer for clients that cannot resume a temporary queue or
	// subscription, and that were unacknowledged at their disconnect. Those clients had no backlog.
	Missed int64 `json:"missed,omitempty"`
	// Unacknowledged names the Java consumers that were disconnected with unacknowledged messages.
	Unacknowledged string `json:"unacknowledged,omitempty"`
	// Lagging names a member that the quorum needs, and that had not caught up when the node stopped.
	Lagging string `json:"lagging,omitempty"`
	// NoQuorum means that the node stopped although the next master needs it for a quorum.
	NoQuorum bool `json:"noQuorum,omitempty"`
	// Unconfirmed says why the next master has not reported how many of the messages it has kept.
	Unconfirmed string `json:"unconfirmed,omitempty"`
}

// Warnings describes the effects of the transfer on clients and nodes that did not finish in time.
func (h *Handover) Warnings() (all []string) {
	if h.Cut > 0 {
		all = append(all, fmt.Sprintf("clients that were still sending when they were disconnected: %d; their last asynchronous sends may be lost", h.Cut))
	}
	if h.Missed > 0 {
		all = append(all, fmt.Sprintf("messages that arrived during the transfer, and were in flight to clients that cannot resume a temporary queue or subscription: %d; "+
			"those clients can miss them, like the messages that are sent until they subscribe again", h.Missed))
	}
	if h.Unacknowledged != "" {
		all = append(all, "these consumers had unacknowledged messages, which the client can reject as duplicates, so that they become dead letters or are discarded: "+h.Unacknowledged)
	}
	if h.Lagging != "" {
		all = append(all, h.Lagging+" did not catch up within broker.stopTimeout, so the master can lose its quorum, its non-persistent messages and its non-durable backlogs")
	}
	if h.NoQuorum {
		all = append(all, "the other nodes have no quorum, so everything that was passed on is lost unless a node returns at once")
	}
	if h.Unconfirmed != "" {
		all = append(all, "only the log of the next master shows whether it has kept the messages: "+h.Unconfirmed)
	}
	return all
}

// Summary describes the report in one line.
func (h *Handover) Summary() string {
	loss := "no message was discarded"
	if h.Discarded > 0 {
		loss = fmt.Sprintf("%d messages were discarded: %s", h.Discarded, h.Reason)
	}
	if h.Messages > 0 {
		loss = fmt.Sprintf("%d messages were passed on from memory, and %s", h.Messages, loss)
	}
	return strings.Join(append([]string{loss}, h.Warnings()...), "; ")
}

// TransferSince returns the report of a transfer that has happened after the status earlier, or nil.
func (s *Status) TransferSince(earlier *Status) *Handover {
	if s.LastTransfer == nil || earlier.LastTransfer != nil && s.LastTransfer.At.Equal(earlier.LastTransfer.At) {
		return nil
	}
	return s.LastTransfer
}

// serveStopReport answers when the node stops, with the report of the transfer that the stop has
// caused, or with null. It sends the response header at once, so that the client can request the
// stop afterwards.
func (s *Server) serveStopReport(w http.ResponseWriter, r *http.Request) {
	earlier := s.node.Status()
	w.Header().Set("Content-Type", "application/json")
	_ = http.NewResponseController(w).Flush() // an error means that the client has disconnected
	select {
	case <-s.stopping.Done():
	case <-r.Context().Done():
		return
	}
	_ = json.NewEncoder(w).Encode(new(s.node.Status()).TransferSince(&earlier))
}

// WatchStop subscribes to the report of the node's next stop. The returned function waits until the
// node stops or ctx ends. Its result is nil if the node has not transferred leadership, or has not
// responded within timeout.
func (c *Client) WatchStop(ctx context.Context, timeout time.Duration) (report func() *Handover) {
	ctx, cancel := context.WithCancel(ctx)
	defer time.AfterFunc(timeout, cancel).Stop()
	var resp *http.Response
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://node/stop/report", nil)
	if err == nil {
		resp, err = c.http.Do(req)
	}
	return func() (h *Handover) {
		defer cancel()
		if err != nil {
			return nil
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK || json.NewDecoder(resp.Body).Decode(&h) != nil {
			return nil
		}
		return h
	}
}
