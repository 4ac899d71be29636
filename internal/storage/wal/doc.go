// Package wal implements the write-ahead log of one replica. It stores raft's entries and hard
// state (term, vote, commit) in segment files of checksummed records.
//
// One writer appends and syncs, while any number of readers read terms and entries concurrently.
// Data survives a power failure once Sync has returned nil. Unsynced data may survive completely,
// as a prefix, or not at all. The log never returns data that was not written. Open makes all data
// that it finds durable, so the caller can rely on the state that Open reports.
//
// # Files
//
// A log is a directory:
//
//	0000000000000007.wal   segment 7; a higher sequence number is newer
//	0000000000000008.wal   the newest segment, which receives appends
//	0000000000000009.tmp   a segment under construction; Open removes it
//	LOCK                   locked while the log is open
//
// A segment gets its final name only after its header is durable (temporary file, fsync, rename,
// fsync of the directory). A segment without a valid header is therefore corrupt, never merely
// incomplete. All integers are little-endian:
//
//	segment:  header | record | record | … | zeros, or old data of a reused file
//
//	header, 96 bytes
//	 0  8  magic "QUORWAL\n"
//	 8  4  version, 1; a later version must keep the following checksum
//	12  4  CRC-32C of the header without these four bytes
//	16  8  sequence number of this segment, as in its name
//	24  8  salt, random; odd if the file is reused from another segment
//	32  8  first: index of the segment's first entry, present or future
//	40  8  term of the entry before first
//	48  8  sequence number of the segment with the entry before first, or 0
//	56  8  end offset of that segment: all bytes below it are durable records
//	64  8  oldestSeq: sequence number of the oldest segment still needed
//	72 24  hard state: term, vote, commit
//
//	record, starts at a multiple of 8
//	 0  4  length of the payload
//	 4  4  CRC-32C of the segment's salt, length, kind and payload
//	 8  1  kind
//	 9  …  payload
//	 …  …  zeros up to the next multiple of 8
//
//	kind 1, entry:  type 1 | index 8 | term 8 | data
//	kind 2, state:  term 8 | vote 8 | commit 8
//	kind 3, mark:   salt 8 | offset of this record 8 | durableEnd 8 | oldestSeq 8 | flags 1
//
// The entries of a segment have consecutive indexes, starting at first. A segment supersedes all
// entries of older segments whose index is first or higher. The log uses this rule to truncate its
// tail, because the file system interface cannot truncate a file.
//
// A mark records that the bytes below durableEnd were synced when the mark was written. An invalid
// record above the durableEnd of every mark is the torn tail of an append that was never reported
// as durable. An invalid record below a durableEnd is corruption, and Open fails. Flag 1 of a mark
// means that the log was closed after the mark. A segment that ends with such a mark needs no
// repair.
//
// DESIGN.md explains these choices and lists the result of a crash at each step.
package wal
