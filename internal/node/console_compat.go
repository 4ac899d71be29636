package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
)

// The methods in this file implement console.Messaging for programs that use the API of the first
// release.
var _ console.Managed = (*Node)(nil)

// Destinations returns all destinations with their numbers of pending messages.
func (n *Node) Destinations() ([]console.Destination, error) { return n.model.Everything() }

// Groups lists the message groups of a queue.
func (n *Node) Groups(ctx context.Context, queue string) ([]console.Group, error) {
	return n.model.Groups(ctx, queue)
}

// Jobs returns up to most scheduled messages, starting after the given position.
func (n *Node) Jobs(after console.JobPlace, most int) ([]console.Job, error) {
	return n.model.Jobs(after, most)
}

// Operate performs an operator's request and returns a description of the result.
func (n *Node) Operate(ctx context.Context, o console.Operation) (string, error) {
	name, source := console.Caller(ctx)
	s := n.model.With(model.User{Name: name, Source: source, Role: model.Admin})
	switch o.Do {
	case "purge":
		return "purged " + o.Queue, s.Purge(ctx, o.Queue)
	case "delete":
		return "deleted " + o.Queue, s.Delete(ctx, message.Destination{Kind: message.Queue, Name: o.Queue})
	case "pause":
		return "paused " + o.Queue, s.Pause(ctx, o.Queue, true)
	case "resume":
		return "resumed " + o.Queue, s.Pause(ctx, o.Queue, false)
	case "retry":
		c, err := s.Retry(ctx, o.Queue, broker.Selection{})
		return fmt.Sprintf("moved %d messages from %s back to their original destinations", c.Done, o.Queue), err
	case "drop-group":
		dropped, err := s.DropGroup(ctx, o.Queue, o.Group)
		return fmt.Sprintf("unassigned %d message groups of %s from their consumers", dropped, o.Queue), err
	case "remove-job":
		return "removed " + o.Job, s.RemoveJob(ctx, o.Job)
	case "move-job":
		if o.At.IsZero() {
			return "", errors.New("move-job: a time is required")
		}
		return "moved " + o.Job + " to " + o.At.Format(time.RFC3339), s.Reschedule(ctx, o.Job, o.At)
	}
	return "", fmt.Errorf("unknown operation %q: use purge, delete, pause, resume, retry, drop-group, remove-job or move-job", o.Do)
}
