package master

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
)

// A Place is the position of a message in its queue, in text form. It is stable while the message
// is pending, but for a non-persistent message only until the master changes. It allows a direct lookup
// in a queue of any length. The empty Place precedes the first message.
type Place string

func placeOf(p queue.Place) Place { return Place(fmt.Sprintf("%d-%d-%d", p.Lane, p.Seq, p.Sub)) }

// place is placeOf with a suffix that identifies the numbering. Stored messages are numbered from 1 in each
// new queue of a name, and non-persistent messages in each new machine.
func (b *mailbox) place(at queue.Place) Place {
	p := fmt.Sprintf("%s.%d", placeOf(at), b.shard.master.queueNumber(b.id))
	if at.Sub > 0 {
		p += fmt.Sprintf("-%d-%d", b.shard.master.cfg.Store.TermIndex(), b.released.Load())
	}
	return Place(p)
}

// keepPlaces keeps the numbering until end is called, because a request can wait long for its turn.
func (b *mailbox) keepPlaces() (end func()) {
	b.selections.Add(1)
	return func() { b.selections.Add(-1) }
}

func (s *Selection) checkPlaces(op string, box *mailbox) error {
	for _, p := range append(slices.Clip(s.Places), s.UpTo) {
		if err := box.checkPlace(op, p, "nothing was changed"); err != nil {
			return err
		}
	}
	return nil
}

// checkPlace refuses a place of another numbering, which may belong to a newer message now. The error starts with
// effect. A place without a suffix names no numbering, and is accepted.
func (b *mailbox) checkPlace(op string, p Place, effect string) error {
	at, err := p.parse(op)
	unnumbered := p == "" || p == placeOf(at)
	if err != nil || unnumbered || p == b.place(at) {
		return err
	}
	return broker.Errorf(broker.KindInvalidArgument, op, "%s, because the position %.100q is out of date: list the messages of %s again", effect, string(p), b.dest)
}

func (p Place) parse(op string) (at queue.Place, err error) {
	if p == "" {
		return at, nil
	}
	position, _, _ := strings.Cut(string(p), ".")
	if _, err := fmt.Sscanf(position, "%d-%d-%d", &at.Lane, &at.Seq, &at.Sub); err != nil || placeOf(at) != Place(position) {
		return queue.Place{}, broker.Errorf(broker.KindInvalidArgument, op, "%q is not a valid message position: use a value from an earlier response, such as 0-17-0", string(p))
	}
	return at, nil
}

// Before returns the place to use as Question.After so that the message at p is the first result.
func (p Place) Before() (Place, error) {
	at, err := p.parse("browse")
	if err != nil {
		return "", err
	}
	return placeOf(at.Before()), nil
}
