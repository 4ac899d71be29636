package wal

import (
	"bytes"
	"encoding/binary"
	"math"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func putHeaderChecksum(b []byte) { binary.LittleEndian.PutUint32(b[12:], headerChecksum(b)) }

// FuzzRecord decodes arbitrary bytes and checks that each valid record encodes to the same bytes.
func FuzzRecord(f *testing.F) {
	sum := seed(7)
	f.Add(appendEntry(nil, sum, &Entry{Index: 3, Term: 2, Kind: 1, Data: []byte("data")}))
	f.Add(appendState(nil, sum, State{1, 2, 3}))
	f.Add(appendMark(nil, sum, mark{7, 96, 96, 1, flagClean}))
	f.Add(make([]byte, 40))
	f.Add([]byte{255, 255, 255, 255, 0, 0, 0, 0, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, fix := range []bool{false, true} {
			if n := len(b); fix && n >= recordHead {
				b = bytes.Clone(b)
				binary.LittleEndian.PutUint32(b, uint32(n-recordHead))
				binary.LittleEndian.PutUint32(b[4:], checksum(sum, b))
			}
			payload, kind, reason := decodeRecord(b, sum)
			if reason != "" {
				continue
			}
			var reencoded []byte
			switch kind {
			case kindEntry:
				e := decodeEntry(payload)
				reencoded = appendEntry(nil, sum, &e)
			case kindState:
				reencoded = appendState(nil, sum, decodeState(payload))
			case kindMark:
				reencoded = appendMark(nil, sum, decodeMark(payload))
			default:
				t.Fatalf("kind %d", kind)
			}
			if n := recordHead + len(payload); !bytes.Equal(reencoded[:n], b[:n]) {
				t.Fatalf("%x became %x", b[:n], reencoded)
			}
		}
	})
}

// reseal gives the header and every reachable record in b a valid checksum, so that the fuzzer
// reaches the code after the checksum tests.
func reseal(b []byte) {
	if len(b) < headerLen {
		return
	}
	copy(b, magic)
	binary.LittleEndian.PutUint32(b[8:], version)
	binary.LittleEndian.PutUint64(b[16:], 1)
	putHeaderChecksum(b)
	sum := seed(binary.LittleEndian.Uint64(b[24:]))
	for at := headerLen; at+recordHead <= len(b); {
		n, reason := payloadLen(b[at:])
		if reason != "" || at+recordHead+n > len(b) {
			return
		}
		binary.LittleEndian.PutUint32(b[at+4:], checksum(sum, b[at:at+recordHead+n]))
		at += aligned(n)
	}
}

// FuzzOpen opens arbitrary bytes as a segment. If Open succeeds, the log must also verify, dump,
// read, append, and reopen with the same content.
func FuzzOpen(f *testing.F) {
	fs := vfs.NewMem()
	l := open(f, fs, Options{FillAhead: 64})
	must(f, l.Append(&State{Term: 1, Vote: 1}, makeEntries(1, 3, 1, 0)))
	must(f, l.Sync())
	must(f, l.Append(&State{Term: 2, Commit: 3}, makeEntries(4, 1, 2, 0)))
	torn := segmentFiles(f, fs)[segmentName(1)]
	must(f, l.Close())
	for _, validChecksums := range []bool{true, false} {
		f.Add(torn, validChecksums)
		f.Add(segmentFiles(f, fs)[segmentName(1)], validChecksums)
	}
	f.Fuzz(func(t *testing.T, b []byte, validChecksums bool) {
		if len(b) > 1<<16 {
			return
		}
		if validChecksums {
			reseal(b)
		}
		fs := newDisk(t, map[string][]byte{segmentName(1): b})
		must(t, Dump(fs, "wal", &bytes.Buffer{}, DumpOptions{Records: true, Data: 8}))
		report, verr := Verify(fs, "wal")
		l, err := Open("wal", Options{FS: fs, CacheBytes: 1, FillAhead: 64})
		if (err == nil) != (verr == nil) {
			t.Fatalf("Open returned %v, Verify returned %v", err, verr)
		}
		if err != nil {
			return
		}
		if report.Last != l.LastIndex() || report.First != l.FirstIndex() || report.State != l.State() {
			t.Fatalf("%+v of a log [%d,%d]", report, l.FirstIndex(), l.LastIndex())
		}
		checkAppendAndReopen(t, fs, l)
	})
}

func checkAppendAndReopen(t *testing.T, fs vfs.FS, l *Log) {
	all, err := l.Entries(l.FirstIndex(), l.LastIndex()+1, math.MaxInt)
	must(t, err)
	term, err := l.Term(l.LastIndex())
	must(t, err)
	es := makeEntries(l.LastIndex()+1, 2, term, 0)
	must(t, l.Append(nil, es))
	all = append(all, es...)
	st := l.State()
	must(t, l.Close())
	l, err = Open("wal", Options{FS: fs, FillAhead: -1})
	must(t, err)
	defer l.Close()
	checkEntries(t, l, all)
	if l.State() != st {
		t.Fatalf("state %s became %s", st, l.State())
	}
}

// FuzzLentSegment overwrites a part of a lent segment. Each entry must then be intact, or be refused.
func FuzzLentSegment(f *testing.F) {
	fs, entries := vfs.NewMem(), makeEntries(1, 6, 1, 0)
	l := open(f, fs, Options{FillAhead: 64})
	must(f, l.Append(&State{Term: 1, Commit: 6}, entries))
	must(f, l.Close())
	intact := segmentFiles(f, fs)[segmentName(1)]
	f.Add(uint16(0), []byte{})
	f.Add(uint16(headerLen+recordHead), []byte{0xff, kindEntry})
	f.Fuzz(func(t *testing.T, at uint16, damage []byte) {
		b := bytes.Clone(intact)
		copy(b[int(at)%len(b):], damage)
		isIntact := bytes.Equal(b, intact)
		s, err := OpenLent(newDisk(t, map[string][]byte{LentName(1): b}), "wal", 1)
		if err != nil && !isIntact {
			return
		}
		must(t, err)
		defer s.Close()
		for _, e := range entries {
			data, err := s.Entry(e.Index)
			if refused := err != nil && !isIntact; !refused && (err != nil || !bytes.Equal(data, e.Data)) {
				t.Fatalf("entry %d is %q: %v", e.Index, data, err)
			}
		}
	})
}
