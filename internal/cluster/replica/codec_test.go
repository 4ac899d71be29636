package replica

import (
	"bytes"
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

func u(v uint64) *uint64 { return &v }

func TestMessageCodec(t *testing.T) {
	reject := true
	m := &pb.Message{
		Type: pb.MsgApp.Enum(), To: u(1), From: u(1 << 60), Term: u(7), LogTerm: u(6), Index: u(99), Commit: u(98),
		Vote: u(3), Reject: &reject, RejectHint: u(5), Context: []byte("CampaignTransfer"),
		Entries: []*pb.Entry{
			{Term: u(7), Index: u(100), Type: pb.EntryNormal.Enum(), Data: []byte("abc")},
			{Term: u(7), Index: u(101), Type: pb.EntryConfChangeV2.Enum()},
		},
	}
	got, err := decodeMessage(joinedMessage(m))
	if err != nil || !proto.Equal(got, m) {
		t.Errorf("%v: %v", err, got)
	}
}

func joinedMessage(m *pb.Message) []byte {
	head, rest := encodeMessage(m)
	return slices.Concat(head, slices.Concat(rest...))
}

func FuzzMessage(f *testing.F) {
	f.Add(joinedMessage(&pb.Message{Type: pb.MsgVote.Enum(), Entries: []*pb.Entry{{Data: []byte("x")}}}))
	f.Fuzz(func(t *testing.T, p []byte) {
		m, err := decodeMessage(p)
		if err != nil {
			return
		}
		again, err := decodeMessage(joinedMessage(m))
		if err != nil || !proto.Equal(m, again) {
			t.Errorf("%v: %v is not %v", err, again, m)
		}
	})
}

func FuzzReport(f *testing.F) {
	r := report{MemberName: "a", Address: "b:1", Role: Leader, Term: 3, Weight: -1, Unfit: "c", Founded: true, LogBytes: 9, Coming: 17, Disk: Disk{5, 6}, Reads: 3, Serving: "d", Edge: Edge{Runs: true, Connections: 7}, Settings: "e", Preference: Preferred, Awaited: 4}
	f.Add(r.encode())
	f.Fuzz(func(t *testing.T, p []byte) {
		r, err := decodeReport(p)
		if err != nil {
			return
		}
		if again, err := decodeReport(r.encode()); err != nil || again != r {
			t.Errorf("%v: %+v is not %+v", err, again, r)
		}
	})
}

func FuzzEntry(f *testing.F) {
	f.Add(append(appendEntryHeader(nil, 1, 2), 1, 'x', 0, 2, 'y', 'z'))
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _, _ = eachBatch(data, func(offset int, batch []byte) {
			if !bytes.Equal(data[offset:offset+len(batch)], batch) {
				t.Error("offset does not point to the batch")
			}
		})
	})
}

func FuzzShipment(f *testing.F) {
	m := &pb.Message{To: u(1), From: u(2), Term: u(3), Snapshot: &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: u(4), Term: u(2), ConfState: &pb.ConfState{Voters: []uint64{1, 2}}}}}
	f.Add(encodeManifest(m, []snapshotFile{{name: "a/b", size: 5}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		_, files, err := decodeManifest(b)
		for _, file := range files {
			if err == nil && (file.size < 0 || !localName(file.name)) {
				t.Errorf("file %+v", file)
			}
		}
	})
}

func FuzzMembership(f *testing.F) {
	f.Add([]byte{membershipFormat, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		conf, table, err := decodeMembership(b)
		if err == nil && (conf == nil || table == nil) {
			t.Error("nil result without an error")
		}
	})
}

var _ raft.Storage = (*storage)(nil)

func FuzzLandmark(f *testing.F) {
	for _, text := range []string{"0", "25", "25-0", "25-9f3a1c0b2d4e5f60"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		m, err := ParseLandmark(text)
		if again, _ := ParseLandmark(m.String()); err == nil && (again != m || m.nonce == 0 && text != "0") {
			t.Errorf("%q is read as %v, and then as %v", text, m, again)
		}
	})
}
