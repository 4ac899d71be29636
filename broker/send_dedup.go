package broker

import (
	"strconv"
	"strings"
)

// The identifier of a message ends with four numbers:
//
//	ID:host-port-time-factory : connection : session : producer : message
//
// The broker remembers ProducerWindow numbers for each of a limited number of names.
// With the producer as the name, a JmsTemplate would take a name for each message: it makes a
// producer for it and, without a pool, a session and a connection. But such a program counts
// up only one of the four, and those behind it stay small. So the name given to the broker is
// what stands before the one that is counted up, and the number is made of that one and the
// small ones.

// counts are about the four numbers, from the last to the first.
var idParts = [...]struct {
	few  int64 // below it, it is small, and the one before it may be counted up
	last int64 // so many are remembered at most: their names are used in turn
}{
	{few: 8, last: 1 << 14},
	{few: 4, last: 1 << 21},
	{few: 4, last: 1 << 21},
	{last: 1 << 21},
}

// Numbered returns a Producer for a message of a JMS client, which says who it is by the identifier of its connection and
// three numbers. No two messages have its name and its number in common.
func Numbered(connectionID string, session, producer, message int64) Producer {
	factory, connection := cutNumber(connectionID)
	numbers := [len(idParts)]int64{message, producer, session, connection}
	i, small, unit := 0, int64(0), int64(1)
	for i+1 < len(idParts) && numbers[i] < idParts[i].few && numbers[i+1] >= 0 {
		small += numbers[i] * unit
		unit *= idParts[i].few
		i++
	}
	room := ProducerWindow / unit // so many of the counted numbers have one name
	turn, n := numbers[i]/room, numbers[i]%room
	names := idParts[i].last / room
	return Producer{Name: numberedName(connectionID, factory, session, producer, i, turn%names), Sequence: uint64(turn/names*ProducerWindow + n*unit + small + 1)}
}

// numberedName returns the name for the messages of which the i-th number from the end is
// counted: what stands before that, and which of the names in turn it is.
func numberedName(connectionID, factory string, session, producer int64, i int, turn int64) string {
	b := make([]byte, 0, 128) // on the stack
	if i == len(idParts)-1 {
		b = append(b, factory...)
	} else {
		b = append(b, connectionID...)
	}
	for _, number := range []int64{session, producer}[:max(2-i, 0)] {
		b = strconv.AppendInt(append(b, ':'), number, 10)
	}
	b = strconv.AppendInt(append(b, '/'), int64(i), 10)
	return string(strconv.AppendInt(append(b, '/'), turn, 10))
}

// cutNumber cuts the number off that an identifier ends with; -1 if it ends with none.
func cutNumber(id string) (before string, n int64) {
	i := strings.LastIndexByte(id, ':')
	digits := id[i+1:]
	if i < 0 || digits == "" || digits[0] < '0' || digits[0] > '9' || digits[0] == '0' && digits != "0" {
		return id, -1
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil {
		return id, -1
	}
	return id[:i], n
}
