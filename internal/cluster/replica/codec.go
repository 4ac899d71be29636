package replica

import (
	"encoding/binary"
	"errors"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/internal/base/varint"
	"github.com/quorate/quorate/internal/cluster/replica/link"
)

// Payload kinds. The kind is the first byte of a payload.
const (
	kindRaft         = 'R'
	kindProbe        = 'P'
	kindProbeAnswer  = 'A'
	kindReport       = 'S'
	kindBootstrap    = 'F'
	kindBootstrapAck = 'f'
	kindRefusal      = 'N' // text: why the master does not add the peer to the cluster
	kindBroker       = 'B' // the sender's broker name
	kindDowntimes    = 'G' // how long each member has been disconnected from the sender
	kindList         = 'L' // the sender's configured node names, separated by commas
	kindGossip       = 'H' // see Gossip
	kindClaim        = 'C' // see claim
	kindWantEntries  = 'W' // term and index; see requestEntries
	kindEntries      = 'w' // the answer, as a raft message
)

var errMessage = errors.New("malformed raft message")

// classOf returns the priority class of a message, so that votes and heartbeats do not wait behind
// large messages.
func classOf(t pb.MessageType) link.Class {
	switch t {
	case pb.MsgApp:
		return link.Append
	case pb.MsgSnap:
		return link.Bulk
	}
	return link.Urgent
}

// encodeMessage returns the payload for a raft message. After the kind come, as uvarints: type, to,
// from, term, log term, index, commit, vote, reject and reject hint. Then come the context (length
// and bytes), the number of entries, and the term, index, type, length and data of each entry.
// Snapshots use a separate connection.
//
// The payload is head followed by the slices of rest, which share the data of the entries.
func encodeMessage(m *pb.Message) (head []byte, rest [][]byte) {
	size := 1 + (12+4*len(m.GetEntries()))*binary.MaxVarintLen64 + len(m.GetContext())
	b := append(make([]byte, 0, size), kindRaft)
	reject := uint64(0)
	if m.GetReject() {
		reject = 1
	}
	for _, v := range [...]uint64{
		uint64(m.GetType()), m.GetTo(), m.GetFrom(), m.GetTerm(), m.GetLogTerm(), m.GetIndex(),
		m.GetCommit(), m.GetVote(), reject, m.GetRejectHint(), uint64(len(m.GetContext())),
	} {
		b = binary.AppendUvarint(b, v)
	}
	b = append(b, m.GetContext()...)
	b = binary.AppendUvarint(b, uint64(len(m.GetEntries())))
	head, rest = b, make([][]byte, 0, 2*len(m.GetEntries()))
	for _, e := range m.GetEntries() {
		from := len(b)
		for _, v := range [...]uint64{e.GetTerm(), e.GetIndex(), uint64(e.GetType()), uint64(len(e.GetData()))} {
			b = binary.AppendUvarint(b, v)
		}
		rest = append(rest, b[from:], e.GetData())
	}
	return head, rest
}

// decodeMessage is the inverse of encodeMessage. The result shares memory with p.
func decodeMessage(p []byte) (*pb.Message, error) {
	if len(p) == 0 || p[0] != kindRaft {
		return nil, errMessage
	}
	d := varint.Reader{B: p[1:]}
	f := new(struct { // one allocation for the message and all that it points to
		m                                                  pb.Message
		to, from, term, logTerm, index, commit, vote, hint uint64
		kind                                               pb.MessageType
		reject                                             bool
	})
	f.kind = pb.MessageType(d.Uvarint())
	f.to, f.from, f.term, f.logTerm, f.index = d.Uvarint(), d.Uvarint(), d.Uvarint(), d.Uvarint(), d.Uvarint()
	f.commit, f.vote, f.reject, f.hint = d.Uvarint(), d.Uvarint(), d.Uvarint() == 1, d.Uvarint()
	m := &f.m
	m.Type, m.To, m.From, m.Term, m.LogTerm, m.Index = &f.kind, &f.to, &f.from, &f.term, &f.logTerm, &f.index
	m.Commit, m.Vote, m.Reject, m.RejectHint = &f.commit, &f.vote, &f.reject, &f.hint
	if c := d.Bytes(); len(c) > 0 {
		m.Context = c
	}
	count := d.Uvarint()
	if count > uint64(len(d.B))/4 {
		return nil, errMessage
	}
	type box struct {
		e           pb.Entry
		term, index uint64
		kind        pb.EntryType
	}
	boxes := make([]box, count)
	m.Entries = make([]*pb.Entry, count)
	for i := range boxes {
		b := &boxes[i]
		b.term, b.index, b.kind = d.Uvarint(), d.Uvarint(), pb.EntryType(d.Uvarint())
		b.e.Term, b.e.Index, b.e.Type = &b.term, &b.index, &b.kind
		if data := d.Bytes(); len(data) > 0 {
			b.e.Data = data
		}
		m.Entries[i] = &b.e
	}
	if d.Bad || len(d.B) != 0 {
		return nil, errMessage
	}
	return m, nil
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}
