package api

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/messagejson"
	"github.com/quorate/quorate/internal/console/model"
)

const (
	maxPageMemory = 64 << 20 // a page ends with the message whose decoded form exceeds this
	previewBytes  = 1000     // of each body in a list that is not Messages.Whole
	writeBuffer   = 64 << 10
)

func (c *call) wantsWhole() bool { return c.FormValue("whole") == "true" }

// fill converts a page, and returns its memory in bytes. It shortens a page of messages that expand greatly.
func (out *Messages) fill(s *model.Session, page *master.Page) (memory int) {
	out.Next, out.UpTo = string(page.Next), string(page.UpTo)
	out.Damaged = Damaged{IDs: slices.Sorted(maps.Keys(page.Gap.IDs)), WithoutID: page.Gap.WithoutID}
	out.Items = slices.Grow(out.Items, len(page.Messages))
	for i := range page.Messages {
		if memory > maxPageMemory {
			out.Next, out.Damaged.WithoutID = out.Items[i-1].Place, 0 // the last page counts them
			break
		}
		var m Message
		if seen := &page.Messages[i]; out.Whole {
			m = inQueue(messagejson.Of(seen.Message), s, seen)
		} else {
			m = inQueue(messagejson.Preview(seen.Message, previewBytes), s, seen)
		}
		out.Items, memory = append(out.Items, m), memory+m.Memory()
	}
	return memory
}

// inQueue adds the place and the state of delivery to the form of a pending message.
func inQueue(m Message, s *model.Session, seen *master.Seen) Message {
	m.Place, m.Redelivered, m.Failures = string(seen.Place), seen.Redelivered, seen.Count
	if seen.Consumer != nil {
		m.Consumer = s.Client(seen.Consumer.Conn().Info().ID)
	}
	if seen.Job != nil {
		m.Job = new(model.JobOf(seen.Job))
	}
	if !seen.Due.IsZero() {
		m.RetryAt = new(seen.Due)
	}
	return m
}

// Write writes the page as JSON, one message at a time.
func (out Messages) Write(to io.Writer) error {
	items := out.Items
	out.Items = []Message{}
	frame, err := json.Marshal(out)
	if err != nil {
		return err
	}
	w, inside := bufio.NewWriterSize(to, writeBuffer), bytes.IndexByte(frame, ']') // Items is the first field
	_, _ = w.Write(frame[:inside])                                                 // w keeps its first error
	for i := range items {
		if i > 0 {
			_ = w.WriteByte(',')
		}
		if err := items[i].Write(w); err != nil {
			return err
		}
	}
	_, _ = w.Write(frame[inside:])
	return w.Flush()
}

// AddOmissions adds the damaged messages and the gaps of another page.
func (out *Messages) AddOmissions(page *Messages) {
	out.Damaged.Add(page.Damaged)
	out.Gaps = append(out.Gaps, page.Gaps...)
}

// Omissions returns an error that describes the damaged messages and the gaps, or nil if there are none.
func (out *Messages) Omissions() error {
	if len(out.Gaps) > 0 {
		return errors.New("the list is incomplete. " + strings.Join(out.Gaps, " "))
	}
	return out.Damaged.Err()
}

// Add adds the damaged messages of another page.
func (d *Damaged) Add(other Damaged) {
	d.IDs, d.WithoutID = append(d.IDs, other.IDs...), d.WithoutID+other.WithoutID
}

// Err returns an error that names the messages, or nil if there are none.
func (d *Damaged) Err() error {
	gap := master.Gap{IDs: map[string]struct{}{}, WithoutID: d.WithoutID}
	for _, id := range d.IDs {
		gap.IDs[id] = struct{}{}
	}
	if gap.Len() == 0 {
		return nil
	}
	return fmt.Errorf("the list lacks %d pending messages, because %s", gap.Len(), gap)
}
