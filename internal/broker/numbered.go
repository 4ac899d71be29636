package broker

import (
	"strconv"
	"strings"
)

// Numbered returns the Producer for duplicate detection of a JMS message, from the connection id
// and the three other numbers of the message id. Different messages never have the same name and
// sequence number.
func Numbered(connectionID string, session, producer, message int64) Producer {
	factory, connection := cutNumber(connectionID)
	numbers := [len(idParts)]int64{message, producer, session, connection}
	i, small, unit := 0, int64(0), int64(1)
	for i+1 < len(idParts) && numbers[i] < idParts[i].few && numbers[i+1] >= 0 {
		small += numbers[i] * unit
		unit *= idParts[i].few
		i++
	}
	perName := ProducerWindow / unit // number of incremented values that share one name
	turn, n := numbers[i]/perName, numbers[i]%perName
	names := idParts[i].last / perName
	return Producer{Name: numberedName(connectionID, factory, session, producer, i, turn%names), Sequence: uint64(turn/names*ProducerWindow + n*unit + small + 1)}
}

// idParts describes the four numbers of a JMS message id, from the last to the first: those of the message, the
// producer, the session and the connection.
var idParts = [...]struct {
	few  int64 // a value below few counts as small, which means that the preceding number may be the incremented one
	last int64 // how many recent values of this number are remembered; after that, producer names are reused in rotation
}{
	{few: 8, last: 1 << 14},
	{few: 4, last: 1 << 21},
	{few: 4, last: 1 << 21},
	{last: 1 << 21},
}

// numberedName returns the name for messages whose i-th number from the end is the incremented one.
// The name consists of the id before that number, i, and the position in the rotation.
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

// cutNumber splits the trailing number from an id. n is -1 if the id does not end with a number in its shortest form.
func cutNumber(id string) (before string, n int64) {
	before, digits, _ := strings.CutLast(id, ":")
	number, err := strconv.ParseUint(digits, 10, 63)
	if err != nil || len(digits) > 1 && digits[0] == '0' {
		return id, -1
	}
	return before, int64(number)
}
