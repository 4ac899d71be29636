package replica

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quorate/quorate/durable"
	"github.com/quorate/quorate/internal/platform"
	"github.com/quorate/quorate/replica/link"
)

const (
	// partSuffix marks a file of the staging directory that is not verified.
	partSuffix = ".part"
	// flushEvery is how many bytes are received between two flushes. While it
	// flushes, a node does not read, and the sender's patience is short.
	flushEvery = 4 << 20
)

// receiveSnapshot receives a snapshot into the staging directory, has the Machine
// prepare it, and offers it to raft. Until then this node does all that it did
// before: it votes, and applies what is committed. Verified files of a transfer that
// broke off are not sent again.
func (n *Node) receiveSnapshot(p link.Hello, conn net.Conn) {
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(n.stopping, func() { _ = conn.Close() })()
	s := stream{conn}
	if busy := n.claimStaging(); busy != nil {
		n.refuse(s, "busy with another snapshot", busy)
		return
	}
	d, err := n.readManifest(p, s)
	if err != nil {
		n.abortReceive(err)
		if d != nil {
			n.refuse(s, err.Error(), nil)
		}
		return
	}
	if err = d.fetch(); err == nil {
		err = n.prepare(s)
	}
	if err != nil {
		n.abortReceive(err)
		return
	}
	n.inbox.call(func(l *loop) { l.offered = d.offer }) // the turn offers it
}

// giveUp ends the receiving of a snapshot that cannot be taken.
func (n *Node) abortReceive(err error) {
	n.slave.Warn(fmt.Sprintf("Unexpected session error: %v", err))
	if errors.Is(err, errNoSpace) || platform.Is(err, syscall.ENOSPC) {
		n.clearStaging() // the log needs the room
	}
	n.releaseStaging(err)
}

// patience are files without a name that a slave claims to hold, which no sender has.
// They are there to be sent slowly: enough for hours.
var keepAlivePadding = bytes.Repeat(appendText(appendText(nil, ""), string(make([]byte, sha256.Size))), 200)

// refuse refuses a snapshot, and keeps its sender from trying again until a channel
// is closed or a while has passed.
func (n *Node) refuse(s stream, reason string, until <-chan struct{}) {
	b := appendText(nil, reason)
	err := s.sendSlowly(len(b), func(put func([]byte)) error {
		put(b)
		n.pause(retryAfter, until)
		return nil
	})
	if err != nil {
		n.log.Debug("Refusing a snapshot", "error", err)
	}
}

// pause waits for a time, a channel, or the end of the node.
func (n *Node) pause(d time.Duration, until <-chan struct{}) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-until:
	case <-n.stopping.Done():
	}
}

// prepare has the Machine prepare the snapshot in the staging directory, and tells
// the master when it is ready to be installed: until then the master keeps the log
// behind it. It does not matter whether the master is still there to hear it.
func (n *Node) prepare(s stream) error {
	p, ok := n.cfg.Machine.(Preparer)
	if !ok {
		_ = s.send(appendText(nil, ""))
		return nil
	}
	var failed error
	payload := append(appendText(nil, ""), keepAlivePadding...)
	err := s.sendSlowly(len(payload), func(put func([]byte)) error {
		put(payload)
		if failed = p.Prepare(n.stopping, n.path(dirStaging)); failed == nil {
			return nil
		}
		failed = fmt.Errorf("prepare the snapshot: %w", failed)
		n.setReceiveError(failed)
		n.fingerprints.clear() // perhaps the disk has other bytes than were written
		n.pause(retryAfter, nil)
		return failed
	})
	if failed != nil {
		return failed
	}
	if err != nil {
		n.log.Debug("Confirming a snapshot", "error", err)
	}
	return nil
}

// A download is one transfer on the slave's side.
type download struct {
	n     *Node
	s     stream
	offer *pb.Message // for raft
	files []snapshotFile
	held  map[string]bool // files that an earlier transfer left, and are as long as they should be
	bytes int64           // of all files
	done  int64
	count int
}

// expect reads what is to come, and looks whether it can be taken. Without a download
// there is nobody to be told of the error.
func (n *Node) readManifest(p link.Hello, s stream) (*download, error) {
	head, err := s.receive()
	if err != nil {
		return nil, err
	}
	m, files, err := decodeManifest(head)
	if err != nil {
		return nil, err
	}
	if ID(m.GetTo()) != n.self.id() || ID(m.GetFrom()) != p.ID {
		return nil, fmt.Errorf("snapshot from %s for %s", idText(ID(m.GetFrom())), idText(ID(m.GetTo())))
	}
	n.slave.Info("Attaching to master: tcp://" + p.Address)
	d := &download{n: n, s: s, offer: m, files: files, held: make(map[string]bool)}
	return d, d.begin()
}

// fetch receives all files, and returns when they are durable.
func (d *download) fetch() error {
	if err := d.reply(); err != nil {
		return err
	}
	for _, f := range d.files {
		if err := d.file(f); err != nil {
			return fmt.Errorf("receive %s: %w", f.name, err)
		}
		d.progress(f)
	}
	return d.sync()
}

// begin finds what an earlier transfer left, removes what does not belong, and looks
// whether there is room for the rest.
func (d *download) begin() error {
	n, fs, dir := d.n, d.n.fs, d.n.path(dirStaging)
	n.mu.Lock()
	n.mu.incoming.staged, n.mu.incoming.fetching = true, true
	n.mu.Unlock()
	n.inbox.call(func(l *loop) { l.attach.near = false }) // or the master would not send it
	if err := fs.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	want := make(map[string]int64, len(d.files))
	for _, f := range d.files {
		want[f.name] = f.size
		d.bytes += f.size
	}
	found, err := n.listFiles(dir, "")
	if err != nil {
		return err
	}
	for _, f := range found {
		if size, ok := want[f.name]; ok && size == f.size {
			d.held[f.name] = true
		} else if err := fs.Remove(fs.PathJoin(dir, f.name)); err != nil {
			return err
		}
	}
	n.fingerprints.keep(d.files)
	if err := d.reuseLocalFiles(); err != nil {
		return err
	}
	missing := int64(0)
	for _, f := range d.files {
		if !d.held[f.name] {
			missing += f.size
		}
	}
	return n.checkSpace(missing)
}

// reply tells what is here already. To know the fingerprints all of it may have to
// be read, which can take long: the answer leaves slowly.
func (d *download) reply() error {
	size := len(appendText(nil, "")) + len(keepAlivePadding)
	for name := range d.held {
		size += len(appendText(nil, name)) + len(appendText(nil, string(make([]byte, sha256.Size))))
	}
	return d.s.sendSlowly(size, func(put func([]byte)) error {
		put(appendText(nil, ""))
		put(keepAlivePadding)
		for _, f := range d.files {
			if !d.held[f.name] {
				continue
			}
			put(appendText(nil, f.name))
			sum, err := d.n.fingerprint(d.n.fs.PathJoin(d.n.path(dirStaging), f.name), f.name)
			if err != nil {
				sum = fingerprint{} // that of no file, so it is sent again
			}
			put(appendText(nil, string(sum[:])))
			if err := d.n.stopping.Err(); err != nil {
				return err
			}
		}
		return nil
	})
}

// file receives one file, or learns that the one held is good.
func (d *download) file(f snapshotFile) error {
	record, err := d.s.receive()
	if err != nil {
		return err
	}
	if len(record) == 1 && record[0] == 1 {
		if !d.held[f.name] {
			return errStream
		}
		d.n.slave.Info("Slave skipping download of: " + f.name)
		return nil
	}
	d.n.slave.Info("Slave requested: " + f.name)
	fs := d.n.fs
	path := fs.PathJoin(d.n.path(dirStaging), f.name)
	if i := strings.LastIndexByte(f.name, '/'); i >= 0 {
		if err := fs.MkdirAll(fs.PathDir(path), 0o750); err != nil {
			return err
		}
	}
	sum, err := d.store(path+partSuffix, f.size)
	if err != nil {
		return err
	}
	record, err = d.s.receive()
	if err != nil {
		return err
	}
	if !bytes.Equal(record, sum[:]) {
		return errors.New("checksum does not match")
	}
	if err := fs.Rename(path+partSuffix, path); err != nil {
		return err
	}
	d.n.fingerprints.remember(fs, path, f.name, sum)
	return nil
}

// store writes size bytes of the stream to a new file, durably.
func (d *download) store(path string, size int64) (fingerprint, error) {
	file, err := d.n.fs.Create(path, diskCategory)
	if err != nil {
		return fingerprint{}, err
	}
	sum := sha256.New()
	buf := make([]byte, streamBuffer)
	for left, waiting := size, 0; left > 0 && err == nil; {
		b := buf[:min(left, streamBuffer)]
		if _, err = io.ReadFull(d.s, b); err != nil {
			break
		}
		_, _ = sum.Write(b) // before the file, which may change b
		_, err = file.Write(b)
		left -= int64(len(b))
		if waiting += len(b); waiting >= flushEvery && err == nil {
			waiting, err = 0, file.SyncData()
		}
	}
	if err == nil {
		err = file.Sync()
	}
	return fingerprint(sum.Sum(nil)), errors.Join(err, file.Close())
}

func (d *download) progress(f snapshotFile) {
	d.done += f.size
	d.count++
	d.n.slave.Info(progressText(d.done, d.bytes, d.count, len(d.files)))
}

func progressText(done, of int64, files, ofFiles int) string {
	return fmt.Sprintf("Attaching... Downloaded %.2f/%.2f kb and %d/%d files", float64(done)/1024, float64(of)/1024, files, ofFiles)
}

// sync makes the names durable.
func (d *download) sync() error {
	dirs := map[string]bool{d.n.path(dirStaging): true}
	for _, f := range d.files {
		dirs[d.n.fs.PathDir(d.n.fs.PathJoin(d.n.path(dirStaging), f.name))] = true
	}
	for dir := range dirs {
		if err := durable.SyncDir(d.n.fs, dir); err != nil {
			return err
		}
	}
	return durable.SyncDir(d.n.fs, d.n.cfg.Dir)
}
