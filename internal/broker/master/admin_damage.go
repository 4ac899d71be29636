package master

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
)

// A Gap is a set of pending messages that an operator's request had to omit, because no node has a good copy.
type Gap struct {
	IDs       map[string]struct{} // the messages whose body is lost
	WithoutID int                 // the number of messages whose header is lost too, and which may or may not match the request
}

// add is the queue.Query.Lost of a request. The request must not use g while one of its reads is running.
func (g *Gap) add(e *queue.Entry) { put(&g.IDs, e.Value.(*message.Message).ID, struct{}{}) }

// addHeadless counts the messages of box that no read finds.
func (g *Gap) addHeadless(box *mailbox) (err error) {
	g.WithoutID, err = box.shard.master.cfg.Store.CountPlaceholders(box.id)
	return err
}

// Merge adds the gap of another page.
func (g *Gap) Merge(other Gap) {
	for id := range other.IDs {
		put(&g.IDs, id, struct{}{})
	}
	g.WithoutID += other.WithoutID
}

// Len returns the number of messages.
func (g Gap) Len() int { return len(g.IDs) + g.WithoutID }

// String returns why the messages were omitted, and names the first few.
func (g Gap) String() string {
	const shown = 10
	names := slices.Sorted(maps.Keys(g.IDs))
	if len(names) > shown {
		names = append(names[:shown], fmt.Sprint(len(names)-shown, " more"))
	}
	if g.WithoutID > 0 {
		names = append(names, fmt.Sprint(g.WithoutID, " whose ID is lost"))
	}
	return "they are damaged, and no node has a good copy: " + strings.Join(names, ", ")
}

// leave adds n messages that a request has left behind to c, and their cause to the earlier one.
func (v *Review) leave(c *Change, n int, cause string) {
	if n == 0 {
		return
	}
	if c.Left += n; c.Left > n && v.Cause != "" {
		cause = fmt.Sprintf("%s, or in %d cases because %s", v.Cause, n, cause)
	}
	v.Cause = cause
}
