package broker

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"strings"

	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/storage/store"
)

// A Producer identifies a message for duplicate detection, so that a message that is resent after a
// failover is stored once [M16]. The zero Producer disables the check.
type Producer struct {
	Name     string
	Sequence uint64 // starts at 1

	// New means that the protocol knows that the message was not sent before. If the sequence
	// number is already in use, an earlier client with the same name used it, and the message is
	// accepted.
	New bool

	// ID is for senders that do not number their messages. A message is a duplicate if one of the
	// cluster's recent messages had the same ID and destination. The limit is MaxDuplicateID bytes.
	ID string

	// Forwarded marks a message from another broker, whose Name or ID includes its destination.
	// Normally each user has separate duplicate detection. A forwarded message may arrive over
	// several bridges with different logins, so its duplicate detection is shared among all users
	// who may remove messages from the destination.
	Forwarded bool

	// Follows marks a forwarded message that was sent before the previous one to its destination was
	// confirmed. If that one has found no space, this one is refused too, so that it cannot overtake the resend.
	Follows bool

	// NoReply means that the client has asked for no confirmation, so it would not repeat the message. By default,
	// such a send waits for space without a time limit.
	NoReply bool

	// DefaultMode means that the message is persistent only because its sender has chosen no delivery mode. The broker
	// makes it non-persistent if its destination leads to no queue and no durable subscription.
	DefaultMode bool
}

// MaxDuplicateID is the maximum length of Producer.ID, in bytes.
const MaxDuplicateID = 512

// ProducerWindow is the number of most recent sequence numbers that are remembered for each
// Producer name.
const ProducerWindow = store.ProducerWindow

// MovedFrom returns p for a forwarded message whose Name includes d, the destination that the
// message had before a move. The user then needs the permission of Producer.Forwarded for d too.
func (p Producer) MovedFrom(d message.Destination) Producer {
	p.Name = "\x00" + d.String() + "\x00" + p.Name // in Name, because the relay format of edges is fixed
	return p
}

// CutFirstDestination reverses MovedFrom. It returns to for a message that has not moved.
func (p *Producer) CutFirstDestination(to message.Destination) message.Destination {
	if rest, moved := strings.CutPrefix(p.Name, "\x00"); moved && p.Forwarded {
		text, name, _ := strings.Cut(rest, "\x00")
		if d, err := message.ParseDestination(text); err == nil && name != "" {
			p.Name = name
			return d
		}
	}
	return to
}

// SenderLength is the length of the result of ConnJMS.Sender.
const SenderLength = 16

// KeyOfUser returns a digest of a user and a key. All guests count as one user, because they choose their names.
func KeyOfUser(id *access.Identity, key string) string {
	user := ""
	if id.Proven() {
		user = id.User
	}
	return KeyIn(user, key)
}

// KeyIn returns a digest of a namespace and a key.
func KeyIn(space, key string) string {
	text := binary.AppendUvarint(make([]byte, 0, 256), uint64(len(space)))
	sum := sha256.Sum256(append(append(text, space...), key...))
	var encoded [24]byte
	base64.RawURLEncoding.Encode(encoded[:], sum[:18])
	return string(encoded[:])
}
