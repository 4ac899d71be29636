package master

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/selector"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

// This file browses the messages that no mailbox holds: those in the bin, and the scheduled ones.

// A storedQuery collects a Page from the store.
type storedQuery struct {
	Question
	selector *selector.Selector
	until    time.Time
	page     Page
}

func newStoredQuery(op string, q Question) (*storedQuery, error) {
	sel, err := parseSelector(op, q.Selector)
	q.Most = cmp.Or(q.Most, browsePage)
	return &storedQuery{Question: q, selector: sel, until: time.Now().Add(timing.Timeout(maxPageTime))}, err
}

// add adds a message if it matches. It reads the body only after the selector has accepted the header.
func (v *storedQuery) add(s Seen, body func() ([]byte, error)) (err error) {
	v.page.Looked++
	if !selectsEntry(v.selector, s.entry()) {
		return nil
	}
	m := *withoutRecordedTopics(s.Message)
	switch m.Body, err = body(); {
	case errors.Is(err, store.ErrLost):
		put(&v.page.Gap.IDs, m.ID, struct{}{})
	case errors.Is(err, store.ErrNotFound), errors.Is(err, store.ErrNoJob): // it has just left
	case err != nil:
		return err
	case v.accepts(&m):
		s.Message = &m
		v.page.Messages, v.page.bytes = append(v.page.Messages, s), v.page.bytes+m.Size()
	}
	return nil
}

// full reports whether the page must end before the next message.
func (v *storedQuery) full(ctx context.Context) bool {
	late := v.page.Looked > 0 && (time.Now().After(v.until) || ctx.Err() != nil)
	return len(v.page.Messages) >= v.Most || v.page.bytes >= maxPageBytes || late
}

// BrowseBin is Browse for an entry of the bin. The messages have the order in which a restore returns them.
func (s *Scope) BrowseBin(ctx context.Context, id uint64, q Question) (Page, error) {
	const op = "browse the bin"
	ms, entry, err := s.readableEntry(op, id)
	if err != nil {
		return Page{}, err
	}
	v, err := newStoredQuery(op, q)
	w := entry.walk(ms.cfg.Store)
	if err := cmp.Or(err, w.seek(op, q.After)); err != nil {
		return Page{}, err
	}
	for {
		list, err := w.peek(browsePage, scanBytes)
		if len(list) == 0 {
			return v.page, storeError(op, err)
		}
		for i := range list {
			if v.full(ctx) {
				v.page.Next = w.cursor()
				return v.page, nil
			}
			w.pass(&list[i])
			if err := v.addBinned(w, &list[i]); err != nil {
				return Page{}, storeError(op, err)
			}
		}
	}
}

// BinnedMessage returns a page with the message at a place that BrowseBin has returned. The page is empty if it has left.
func (s *Scope) BinnedMessage(id uint64, place Place) (Page, error) {
	const op = "browse the bin"
	ms, entry, err := s.readableEntry(op, id)
	at, invalid := place.parse(op)
	if err = cmp.Or(err, invalid); err != nil || at.Sub >= uint64(len(entry.parts)) {
		return Page{}, err
	}
	st, err := walkQueue(ms.cfg.Store, entry.parts[at.Sub].ID).at(storePos(at))
	if st == nil {
		return Page{}, storeError(op, err)
	}
	var v storedQuery
	b, err := entry.binned(int(at.Sub), st)
	if err == nil {
		err = v.addBinned(entry.walk(ms.cfg.Store), &b)
	}
	return v.page, storeError(op, err)
}

// readableEntry returns an entry whose messages the user may read. Those of a subscription also need the admin
// permission, because the bin does not know the subscription's owner.
func (s *Scope) readableEntry(op string, id uint64) (*master, *binEntry, error) {
	d, err := s.binEntry(op, id)
	if err == nil {
		err = s.MayRead(d.source())
	}
	if err == nil && d.Durable != nil {
		err = s.mayManage(d.Destination)
	}
	if err != nil {
		return nil, nil, err
	}
	return s.b.lookupBinEntry(op, id)
}

func (v *storedQuery) addBinned(w *binWalk, b *binned) error {
	m, err := message.DecodeHeader(b.Header)
	if err != nil {
		return err
	}
	at := queue.Place{Lane: uint8(b.Lane), Seq: uint64(b.Seq), Sub: uint64(b.part)}
	s := Seen{Place: placeOf(at), Message: m, Count: int(b.Count), Redelivered: b.Count > 0}
	if holdsJobs(&w.entry.QueueInfo) {
		due, _ := takeSchedule(m)
		s.Message = withoutRecord(m)
		s.Job = &Job{At: store.JobPos{Due: due}, Message: s.Message, BodySize: b.BodySize}
	}
	return v.add(s, func() ([]byte, error) { return w.store.Body(w.entry.parts[b.part].ID, &b.Stored) })
}

// cursor returns the positions of the walk in all parts.
func (w *binWalk) cursor() Place {
	var all []string
	for _, pos := range w.after {
		all = append(all, string(placeOf(storedPlace(pos))))
	}
	return Place(strings.Join(all, ","))
}

// seek is the inverse of cursor.
func (w *binWalk) seek(op string, cursor Place) error {
	for i, text := range strings.Split(string(cursor), ",") {
		at, err := Place(text).parse(op)
		if err != nil || i >= len(w.after) { // an empty part may have expired
			return err
		}
		w.after[i] = storePos(at)
	}
	return nil
}

// BrowseJobs is Browse for the scheduled messages that the user may read, in the order of their due times. wanted selects
// them by their destinations. The Place of a message is the id of its job.
func (s *Scope) BrowseJobs(ctx context.Context, wanted func(message.Destination) bool, q Question) (Page, error) {
	const op, cursor = "browse scheduled messages", "%d-%d"
	ms := s.b.current()
	if ms == nil {
		return Page{}, broker.NotServing()
	}
	v, err := newStoredQuery(op, q)
	if err != nil {
		return Page{}, err
	}
	var after store.JobPos
	if _, err := fmt.Sscanf(string(q.After), cursor, &after.Due, &after.ID); err != nil && q.After != "" {
		return Page{}, broker.Errorf(broker.KindInvalidArgument, op, "%.100q is not a position from an earlier page", string(q.After))
	}
	for {
		jobs, err := ms.cfg.Store.Jobs(after, jobsPerPage, jobBytes)
		if len(jobs) == 0 {
			return v.page, storeError(op, err)
		}
		for i := range jobs {
			if v.full(ctx) {
				v.page.Next = Place(fmt.Sprintf(cursor, after.Due, after.ID))
				return v.page, nil
			}
			after = jobs[i].JobPos
			if err := s.addJob(ms, v, &jobs[i], wanted); err != nil {
				return Page{}, storeError(op, err)
			}
		}
	}
}

// ScheduledMessage returns a page with the message of a job, which id names as in RemoveJob. The page is empty if the user
// may not read the message.
func (s *Scope) ScheduledMessage(id string) (Page, error) {
	const op = "browse scheduled messages"
	ms, n, err := s.b.job(op, id)
	if err != nil {
		return Page{}, err
	}
	j, err := ms.cfg.Store.Job(n)
	if err != nil {
		return Page{}, jobError(op, id, err)
	}
	var v storedQuery
	err = s.addJob(ms, &v, &j, func(message.Destination) bool { return true })
	return v.page, storeError(op, err)
}

func (s *Scope) addJob(ms *master, v *storedQuery, stored *store.Job, wanted func(message.Destination) bool) error {
	j, err := ms.scheduler.describeJob(stored)
	if err != nil || !wanted(j.Message.Destination) || s.user.mayManage(access.Read, j.Message) != nil {
		v.page.Looked++
		return err
	}
	return v.add(Seen{Place: Place(j.ID), Message: j.Message, Job: &j}, func() ([]byte, error) { return ms.cfg.Store.JobBody(stored) })
}
