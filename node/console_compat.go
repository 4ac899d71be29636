package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/message"
)

// The methods below implement console.Messaging, for programs that were written for the first release.
var _ console.Managed = (*Node)(nil)

// Destinations lists all destinations with what is pending.
func (n *Node) Destinations() ([]console.Destination, error) { return n.model.Everything() }

// Groups lists the message groups of a queue.
func (n *Node) Groups(ctx context.Context, queue string) ([]console.Group, error) {
	return n.model.Groups(ctx, queue)
}

// Jobs lists the next messages that wait for their time, at most so many.
func (n *Node) Jobs(after console.JobPlace, most int) ([]console.Job, error) {
	return n.model.Jobs(after, most)
}

// Operate does what an operator asks for.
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
		return fmt.Sprintf("sent %d messages of %s back where they died", c.Done, o.Queue), err
	case "drop-group":
		dropped, err := s.DropGroup(ctx, o.Queue, o.Group)
		return fmt.Sprintf("took %d groups of %s from their consumers", dropped, o.Queue), err
	case "remove-job":
		return "removed " + o.Job, s.RemoveJob(ctx, o.Job)
	case "move-job":
		if o.At.IsZero() {
			return "", errors.New("move-job: no time is given")
		}
		return "moved " + o.Job + " to " + o.At.Format(time.RFC3339), s.Reschedule(ctx, o.Job, o.At)
	}
	return "", fmt.Errorf("%q is no operation: want purge, delete, pause, resume, retry, drop-group, remove-job or move-job", o.Do)
}
