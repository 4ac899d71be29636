package broker

import (
	"fmt"

	"github.com/quorate/quorate/broker/queue"
)

// A Place is the position of a message in its queue, in text form. It is stable while the message
// is pending, and allows a direct lookup in a queue of any length. The empty Place precedes the
// first message.
type Place string

func placeOf(p queue.Place) Place { return Place(fmt.Sprintf("%d-%d-%d", p.Lane, p.Seq, p.Sub)) }

func (p Place) parse(op string) (at queue.Place, err error) {
	if p == "" {
		return at, nil
	}
	if _, err := fmt.Sscanf(string(p), "%d-%d-%d", &at.Lane, &at.Seq, &at.Sub); err != nil || placeOf(at) != p {
		return queue.Place{}, errorf(KindInvalidArgument, op, "%q is not a valid message position: use a value from an earlier response, such as 0-17-0", string(p))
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
