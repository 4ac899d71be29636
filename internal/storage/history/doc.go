// Package history keeps the committed log of a node for a while, so that consumed messages can be read again and traced.
//
// The log has the messages, but not the outcomes of its operations. A [History] therefore records the store's events in an
// index, which locates each message in the log. Both are local, and no live message depends on them. DESIGN.md has the reasons.
//
// # Files
//
//	00000000000a3c01.seg                a link to the log segment that begins with this entry, or its extract
//	00000000000a3f77.idx                the index from this entry to the end of the store's generation
//	00000000000a3f77-1700000000000.done empty; at this time, no message of that index file was pending
//	AGENDA                              the erasures that the other files do not reflect yet; see agenda
//
// An index file is a series of blocks. Each covers whole entries, and can be read without the others. The first block
// covers none, and lists the actors that later entries may refer to. Fixed-size integers are little-endian:
//
//	 0  4  CRC-32C of the rest of this header
//	 4  4  version, 1
//	 8  4  length of the records
//	12  4  CRC-32C of the records
//	16 16  first and last entry
//	32 16  earliest and latest time, in milliseconds since 1970
//	48  …  records
//
// A record is a kind and its fields. The first four kinds apply to the records that follow. The others are the kinds of store.Event.
//
//	entry      distance from the previous entry, or from the block's first
//	remark     time since the previous remark, actor, reason, hidden, cause
//	actor      number, client; remarks count the block's actors from 1
//	place      id, home, in the bin, name, [subscription]; events count the block's places from 0
//	enqueued   place, lane, seq, keys, header, body
//	copied     place, lane, seq
//	left       place, lane, seq, distance to the entry of the arrival, keys, header
//	emptied    place
//	scheduled  job, keys, header; the same for cancelled
//	uploaded   whole, part
//
// The keys are the CRC-32C of each of the message's names. A header or a body is either a place in the log, or the bytes themselves.
// The reasons 254 and 255 mark the records of erased and pruned messages.
//
// An extract is a series of blocks too. The first covers no entry, and has a hash of the list of pieces in place of its latest
// time. A record of the others is one piece: the distance from the block's first entry, the offset in that entry, and the bytes.
package history
