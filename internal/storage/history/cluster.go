package history

import (
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/wal"
)

// Every node has the same events for a log entry, so a node can ask the others for the entries that it lacks.

// A Peer is another member.
type Peer struct {
	Name string
	Dial func(context.Context) (io.ReadWriteCloser, error) // opens a connection to its Serve
}

const (
	// answerTimeout limits one request to a peer.
	answerTimeout = 30 * time.Second
	// lagTimeout limits the wait of a peer that has not applied the last erasure yet.
	lagTimeout = 5 * time.Second
	// maxEmptyParts is the number of parts without a result after which Read returns an empty page.
	maxEmptyParts = 16
)

// ErrBehind is the error of a query for remains that needs a running member which has not applied the latest entries. Such
// a member must not count as silent, because an erasure would then take the whole period from it.
var ErrBehind = errors.New("this node may have a part of the history that the others lack, and is still catching up: repeat the request later")

// A request has a Query or a Search. The answer is a part or a Found.
type request struct {
	Query   *Query
	Search  *Search
	Through wal.Index
	Erased  wal.Index // the last erasure, which the answer must respect
}

// Serve answers one request of a peer. It checks no permission, because the peer has the same log.
func (h *History) Serve(ctx context.Context, conn io.ReadWriter) error {
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(answerTimeout))
	defer cancel()
	var r request
	if err := gob.NewDecoder(conn).Decode(&r); err != nil {
		return err
	}
	switch err := h.awaitErasure(ctx, &r); {
	case err != nil && r.Query != nil && r.Query.Remains:
		return gob.NewEncoder(conn).Encode(part{Behind: true})
	case err != nil:
		return fmt.Errorf("wait for the erasure in entry %d: %w", r.Erased, err)
	case r.Search != nil:
		return gob.NewEncoder(conn).Encode(h.searchLocal(ctx, r.Search, r.Through))
	case r.Query == nil:
		return errors.New("unknown request")
	}
	p, err := h.readLocal(ctx, r.Query)
	if err != nil {
		return err
	}
	return gob.NewEncoder(conn).Encode(p)
}

// awaitErasure waits until this node hides all that the asking node does. A query for remains waits for its
// last entry instead, because this node would otherwise leave out a consumed message as pending.
func (h *History) awaitErasure(ctx context.Context, r *request) error {
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(lagTimeout))
	defer cancel()
	needed := r.Erased
	if r.Query != nil && r.Query.Remains {
		needed = r.Query.After.Through
	}
	return await(ctx, func() bool { return h.settled() >= needed })
}

func (p *Peer) ask(ctx context.Context, r request, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(answerTimeout))
	defer cancel()
	conn, err := p.Dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // the read or write reports it
	if err := gob.NewEncoder(conn).Encode(r); err != nil {
		return err
	}
	return gob.NewDecoder(conn).Decode(answer)
}

func (h *History) peers() []Peer {
	if h.o.Peers == nil {
		return nil
	}
	return h.o.Peers()
}

func (h *History) settled() wal.Index {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.open.last
}

// Read returns the next page of consumed messages. It reports a gap only if no other member can fill it.
func (h *History) Read(ctx context.Context, q Query) (Page, error) {
	if q.After == (Cursor{}) {
		q.After = Cursor{Entry: firstEntry, Through: h.settled()}
	}
	var p part
	for range maxEmptyParts {
		var err error
		if p, err = h.readAnywhere(ctx, &q); err != nil {
			return Page{}, err
		}
		if p.Gap != nil && h.precedes(p.Gap, &q) {
			p.Gap = nil
		}
		if q.After = p.Next; len(p.Messages) > 0 || p.lacks() != nil || p.Next.isEnd() {
			break
		}
	}
	for p.Gap != nil && p.Gap.Messages == 0 && !p.Next.isEnd() { // a lost file is a gap for each of its blocks
		next, err := h.readAnywhere(ctx, &q)
		if err != nil || !p.Gap.extend(next.Gap) { // the next page meets the error again
			break
		}
		p.Next, q.After = next.Next, next.Next
	}
	return p.page(&q)
}

// precedes reports whether a gap lies before a query that begins where the history does. For an erasure, that
// includes the history of a silent member, unless it has expired.
func (h *History) precedes(g *Gap, q *Query) bool {
	mayRemain := q.Remains && len(g.Silent) > 0 && g.Until.UnixMilli() >= h.expiredBefore()
	return g.From.IsZero() && q.From.IsZero() && !mayRemain
}

func (p *part) lacks() *Gap { return cmp.Or(p.Gap, p.Hidden) }

// page decodes the messages of a part.
func (p *part) page(q *Query) (Page, error) {
	page := Page{Gap: p.lacks(), Next: p.Next, Done: p.Next.isEnd()}
	for i := range p.Messages {
		e := &p.Messages[i]
		if q.Remains {
			found := Consumed{Consumption: e.Consumption}
			if m, err := message.DecodeHeader(e.Header); err == nil { // a damaged header must not prevent its erasure
				found.ID = m.JMSMessageID()
			}
			page.Messages = append(page.Messages, found)
			continue
		}
		m, err := message.DecodeHeader(e.Header)
		if err != nil {
			return Page{}, fmt.Errorf("read the message before %v: %w", e.Cursor, err)
		}
		m.Body = e.Body
		page.Messages = append(page.Messages, Consumed{Message: m, Consumption: e.Consumption})
	}
	return page, nil
}

// readAnywhere returns the part of the first node that has no gap at the cursor, or else the shortest gap.
func (h *History) readAnywhere(ctx context.Context, q *Query) (part, error) {
	best, err := h.readLocal(ctx, q)
	if err != nil || best.Gap == nil {
		return best, err
	}
	var silent, behind []string
	for _, peer := range h.peers() {
		var p part
		switch err := peer.ask(ctx, request{Query: q, Erased: h.store.LastErasure()}, &p); {
		case err == nil && p.Behind:
			behind = append(behind, peer.Name)
		case err != nil || !p.answers(q):
			silent = append(silent, peer.Name)
		case p.Gap == nil:
			var headers message.HeaderScanner
			p.Messages = slices.DeleteFunc(p.Messages, func(m encoded) bool { return !q.admits(&m.Place) || q.hides(&m.Place, m.Header, &headers) })
			return p, nil
		case p.Next.before(best.Next):
			best = p
		}
	}
	if len(behind) > 0 {
		return part{}, fmt.Errorf("%s: %w", strings.Join(behind, ", "), ErrBehind)
	}
	best.Gap.Silent = silent
	return best, ctx.Err()
}

// Search returns the steps of the selected messages. If this node has a gap, it also searches the other members.
// When ctx ends, the rest is a gap.
func (h *History) Search(ctx context.Context, q Search) Found {
	through := h.settled()
	found := h.searchLocal(ctx, &q, through)
	var silent []string
	for _, peer := range h.peers() {
		if len(found.Gaps) == 0 {
			break
		}
		var other Found
		if peer.ask(ctx, request{Search: &q, Through: through, Erased: h.store.LastErasure()}, &other) == nil {
			found.merge(&other)
		} else {
			silent = append(silent, peer.Name)
		}
	}
	for i := range found.Gaps {
		found.Gaps[i].Silent = silent
	}
	found.finish()
	return found
}
