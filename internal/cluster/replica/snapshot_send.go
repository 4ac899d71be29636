package replica

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/quorate/quorate/internal/base/varint"
)

// The snapshot protocol runs over a separate connection. A record is: length (4 bytes) | payload |
// CRC-32C (4).
//
//	sender    record: format, term, from, to, index, term of index, ConfState, files (name, size),
//	          tail hashes (8 bytes each)
//	receiver  record: refusal (empty to continue), files that it already has (name, SHA-256)
//	sender    for each file: record: 1 if the receiver has the file; otherwise record: 0,
//	          then the file's bytes, then record: SHA-256
//	receiver  record: refusal (empty if the snapshot is durable and ready to install)
//
// In all released versions, a reader does not time out while bytes keep arriving. A receiver that
// needs a long time for a reply therefore sends it slowly.
//
// Files are compared by SHA-256, not by CRC. A file that ends with its own CRC, such as a
// checkpoint's META, has the same CRC whatever its content.
const (
	streamSnapshot = "snapshot"
	streamFormat   = 2                // format 1 compared files by CRC
	streamTimeout  = 10 * time.Second // maximum time without progress
	streamBuffer   = 64 << 10
	maxRecord      = 16 << 20
	maxFiles       = 1 << 20
)

var (
	errStream   = errors.New("malformed snapshot stream")
	errUnusable = errors.New("the snapshot may be damaged")
	errRefused  = errors.New("the slave refused the snapshot")
)

type snapshotFile struct {
	name string
	size int64
	tail tailHash // zero if unknown
}

// stream reads and writes records. Every read or write extends the deadline.
type stream struct {
	conn net.Conn
}

func (s stream) Read(p []byte) (int, error) {
	_ = s.conn.SetReadDeadline(time.Now().Add(streamTimeout))
	return s.conn.Read(p)
}

func (s stream) Write(p []byte) (int, error) {
	_ = s.conn.SetWriteDeadline(time.Now().Add(streamTimeout))
	return s.conn.Write(p)
}

func (s stream) send(payload []byte) error {
	b := binary.LittleEndian.AppendUint32(nil, uint32(len(payload)))
	b = append(b, payload...)
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(payload, castagnoli))
	_, err := s.Write(b)
	return err
}

// sendSlowly sends a record of size bytes that f produces through put. While f runs, one byte of
// its output is sent periodically, so that the reader does not time out. If f returns an error, the
// record stays incomplete.
func (s stream) sendSlowly(size int, f func(put func([]byte)) error) error {
	var out struct {
		sync.Mutex
		b []byte
	}
	out.b = binary.LittleEndian.AppendUint32(nil, uint32(size))
	sum := uint32(0)
	put := func(b []byte) {
		sum = crc32.Update(sum, castagnoli, b)
		out.Lock()
		defer out.Unlock()
		out.b = append(out.b, b...)
	}
	done := make(chan struct{})
	var drip sync.WaitGroup
	drip.Go(func() {
		tick := time.NewTicker(streamTimeout / 4)
		defer tick.Stop()
		for {
			select {
			case <-done:
				return
			case <-tick.C:
			}
			out.Lock()
			k := min(1, len(out.b))
			b := out.b[:k]
			out.b = out.b[k:]
			out.Unlock()
			_, _ = s.Write(b) // the final write reports any error
		}
	})
	err := f(put)
	close(done)
	drip.Wait()
	if err != nil {
		return err
	}
	_, err = s.Write(binary.LittleEndian.AppendUint32(out.b, sum))
	return err
}

func (s stream) receive() ([]byte, error) {
	var head [4]byte
	if _, err := io.ReadFull(s, head[:]); err != nil {
		return nil, err
	}
	size := binary.LittleEndian.Uint32(head[:])
	if size > maxRecord {
		return nil, errStream
	}
	b := make([]byte, size+4)
	if _, err := io.ReadFull(s, b); err != nil {
		return nil, err
	}
	if crc32.Checksum(b[:size], castagnoli) != binary.LittleEndian.Uint32(b[size:]) {
		return nil, errStream
	}
	return b[:size], nil
}

// streamCheckpoint sends the checkpoint in dir to the recipient of m.
func (n *Node) streamCheckpoint(ctx context.Context, m *pb.Message, dir string) error {
	files, err := n.listFiles(dir, "")
	if err != nil {
		return fmt.Errorf("%w: %w", errUnusable, err)
	}
	paths := make([]string, len(files))
	for i, f := range files {
		paths[i] = n.fs.PathJoin(dir, f.name)
	}
	n.fingerprints.keep(paths)
	conn, err := n.mesh.Open(ctx, ID(m.GetTo()), streamSnapshot)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	s := stream{conn}
	head := encodeManifest(m, files)
	err = s.sendSlowly(len(head)+len(files)*len(tailHash{}), func(put func([]byte)) error {
		put(head)
		for _, f := range files {
			tail, err := tailHashOf(n.fs, n.fs.PathJoin(dir, f.name), f.size)
			if err != nil {
				return fmt.Errorf("%w: %w", errUnusable, err)
			}
			put(tail[:])
		}
		return nil
	})
	if err != nil {
		return err
	}
	held, err := s.reply()
	if err != nil {
		return err
	}
	for _, f := range files {
		if err := n.streamFile(s, n.fs.PathJoin(dir, f.name), f, held); err != nil {
			return fmt.Errorf("send %s: %w", f.name, err)
		}
	}
	if _, err = s.reply(); err != nil {
		return fmt.Errorf("%w: %w", errUnusable, err)
	}
	return nil
}

// reply reads the receiver's reply and returns the files that it already has. A refusal is returned
// as an error.
func (s stream) reply() (map[string]fingerprint, error) {
	b, err := s.receive()
	if err != nil {
		return nil, err
	}
	d := varint.Reader{B: b}
	if refusal := d.Text(); refusal != "" || d.Bad {
		return nil, fmt.Errorf("%w: %s", errRefused, refusal)
	}
	held := make(map[string]fingerprint)
	for len(d.B) > 0 {
		name, sum := d.Text(), d.Bytes()
		if d.Bad || len(sum) != len(fingerprint{}) {
			return nil, errStream
		}
		held[name] = fingerprint(sum)
	}
	return held, nil
}

func (n *Node) streamFile(s stream, path string, f snapshotFile, held map[string]fingerprint) error {
	if sum, ok := held[f.name]; ok {
		if own, err := n.fingerprint(path); err == nil && own == sum {
			return s.send([]byte{1})
		}
	}
	if err := s.send([]byte{0}); err != nil {
		return err
	}
	file, err := n.fs.Open(path)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnusable, err)
	}
	defer func() { _ = file.Close() }()
	sum := sha256.New()
	k, err := io.CopyBuffer(struct{ io.Writer }{io.MultiWriter(s, sum)}, io.LimitReader(checkpointFile{file}, f.size), make([]byte, streamBuffer))
	if err != nil {
		return err
	}
	if k != f.size {
		return fmt.Errorf("%w: file has %d bytes, but the manifest lists %d", errUnusable, k, f.size)
	}
	n.fingerprints.remember(n.fs, path, fingerprint(sum.Sum(nil)))
	return s.send(sum.Sum(nil))
}

// A checkpointFile distinguishes the errors of the disk from those of the connection.
type checkpointFile struct{ io.Reader }

func (f checkpointFile) Read(p []byte) (int, error) {
	n, err := f.Reader.Read(p)
	if err != nil && err != io.EOF {
		err = fmt.Errorf("%w: %w", errUnusable, err)
	}
	return n, err
}

// listFiles returns the files below dir, sorted by name.
func (n *Node) listFiles(dir, prefix string) ([]snapshotFile, error) {
	names, err := n.fs.List(dir)
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	var out []snapshotFile
	for _, name := range names {
		path := n.fs.PathJoin(dir, name)
		info, err := n.fs.Stat(path)
		if err != nil {
			return nil, err
		}
		if !info.IsDir() {
			out = append(out, snapshotFile{name: prefix + name, size: info.Size()})
			continue
		}
		below, err := n.listFiles(path, prefix+name+"/")
		if err != nil {
			return nil, err
		}
		out = append(out, below...)
	}
	return out, nil
}

func encodeManifest(m *pb.Message, files []snapshotFile) []byte {
	meta := m.GetSnapshot().GetMetadata()
	b := []byte{streamFormat}
	for _, v := range [...]uint64{m.GetTerm(), m.GetFrom(), m.GetTo(), meta.GetIndex(), meta.GetTerm()} {
		b = binary.AppendUvarint(b, v)
	}
	conf, err := proto.Marshal(meta.GetConfState())
	if err != nil {
		panic(err) // cannot fail: the message contains only numbers
	}
	b = append(binary.AppendUvarint(b, uint64(len(conf))), conf...)
	b = binary.AppendUvarint(b, uint64(len(files)))
	for _, f := range files {
		b = binary.AppendUvarint(appendText(b, f.name), uint64(f.size))
	}
	return b
}

// decodeManifest returns the MsgSnap for raft and the list of files that follow.
func decodeManifest(b []byte) (*pb.Message, []snapshotFile, error) {
	if len(b) == 0 || b[0] != streamFormat {
		return nil, nil, errStream
	}
	d := varint.Reader{B: b[1:]}
	term, from, to, index, indexTerm := d.Uvarint(), d.Uvarint(), d.Uvarint(), d.Uvarint(), d.Uvarint()
	conf := &pb.ConfState{}
	if err := proto.Unmarshal(d.Bytes(), conf); err != nil {
		return nil, nil, errStream
	}
	count := d.Uvarint()
	if d.Bad || count > maxFiles {
		return nil, nil, errStream
	}
	var files []snapshotFile
	for range count {
		f := snapshotFile{name: d.Text(), size: int64(d.Uvarint())}
		if d.Bad || f.size < 0 || !localName(f.name) {
			return nil, nil, errStream
		}
		files = append(files, f)
	}
	if len(d.B) == len(files)*len(tailHash{}) {
		for i := range files {
			d.B = d.B[copy(files[i].tail[:], d.B):]
		}
	}
	return &pb.Message{
		Type: pb.MsgSnap.Enum(), Term: &term, From: &from, To: &to,
		Snapshot: &pb.Snapshot{Metadata: &pb.SnapshotMetadata{ConfState: conf, Index: &index, Term: &indexTerm}},
	}, files, nil
}

// localName reports whether name is a safe file name inside the staging directory.
func localName(name string) bool {
	for part := range strings.SplitSeq(name, "/") {
		if part == "" || part == "." || part == ".." || strings.ContainsAny(part, "\\\x00") || strings.HasSuffix(part, partSuffix) {
			return false
		}
	}
	return true
}
