package broker

import (
	"fmt"

	"github.com/quorate/quorate/broker/queue"
)

// A Place is where a message stands in its queue, as text: it stays the same for as long as the
// message is there, and is found at once in a queue of any length. The empty one is before the first.
type Place string

func placeOf(p queue.Place) Place { return Place(fmt.Sprintf("%d-%d-%d", p.Lane, p.Seq, p.Sub)) }

func (p Place) parse(op string) (at queue.Place, err error) {
	if p == "" {
		return at, nil
	}
	if _, err := fmt.Sscanf(string(p), "%d-%d-%d", &at.Lane, &at.Seq, &at.Sub); err != nil || placeOf(at) != p {
		return queue.Place{}, errorf(KindInvalidArgument, op, "%q is no place in a queue: want one as an earlier answer had it, such as 0-17-0", string(p))
	}
	return at, nil
}

// Before returns a place behind which this one is the first.
func (p Place) Before() (Place, error) {
	at, err := p.parse("browse")
	if err != nil {
		return "", err
	}
	return placeOf(at.Before()), nil
}
