package api

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/console/model"
)

const (
	maxPageMemory = 64 << 20 // a page ends with the message whose decoded form exceeds this
	bodyPart      = 48 << 10 // a longer body is encoded in parts of this size, which needs no padding in base64
)

// fill converts a page, and returns its memory in bytes. It shortens a page of messages that expand greatly.
func (out *Messages) fill(s *model.Session, page *master.Page) (memory int) {
	out.Next, out.UpTo = string(page.Next), string(page.UpTo)
	out.Damaged = Damaged{IDs: slices.Sorted(maps.Keys(page.Gap.IDs)), WithoutID: page.Gap.WithoutID}
	for i := range page.Messages {
		if memory > maxPageMemory {
			out.Next, out.Damaged.WithoutID = out.Items[i-1].Place, 0 // the last page counts them
			break
		}
		m := payload.Preview(page.Messages[i].Message, previewBytes)
		body := bodyOf(model.Read(m), previewBytes)
		out.Items = append(out.Items, messageOf(s, &page.Messages[i], body))
		if memory += model.Memory(m); body.Cut {
			memory -= len(m.Body) - previewBytes
		}
	}
	return memory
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

// wholeMessage returns the response for one message with its whole body, and its memory in bytes.
func wholeMessage(s *model.Session, seen *master.Seen) (response any, memory int) {
	m := payload.Portable(seen.Message)
	body := model.Read(m)
	shown := messageOf(s, seen, bodyOf(body, bodyPart))
	if shown.Body.Cut {
		return largeMessage{shown, body}, model.Memory(m) + len(body.Text)
	}
	return shown, model.Memory(m)
}

// A largeMessage is a Message whose body is encoded while it is written, because escapes can make it six
// times as large.
type largeMessage struct {
	Message
	body model.Body
}

func (m largeMessage) writeTo(w io.Writer) error {
	marker, text, raw := rand.Text(), m.body.Text, []byte(nil)
	if m.Body = (Body{Kind: m.body.Kind}); text != "" {
		m.Body.Text = marker
	}
	if needsBase64(m.body) {
		m.Body.Base64, raw = marker, m.body.Raw
	}
	frame, err := json.Marshal(m.Message)
	write := func(b []byte) {
		if err == nil {
			_, err = w.Write(b)
		}
	}
	head, tail, _ := bytes.Cut(frame, []byte(marker))
	write(head)
	for part := ""; text != "" && err == nil; text = text[len(part):] {
		if part = text; len(part) > bodyPart {
			part = truncate(text, bodyPart)
		}
		quoted, _ := json.Marshal(part) // a string always encodes
		write(quoted[1 : len(quoted)-1])
	}
	if between, rest, both := bytes.Cut(tail, []byte(marker)); both {
		write(between)
		tail = rest
	}
	for n := 0; len(raw) > 0 && err == nil; raw = raw[n:] {
		n = min(len(raw), bodyPart)
		write(base64.StdEncoding.AppendEncode(nil, raw[:n]))
	}
	write(append(tail, '\n'))
	return err
}
