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

	"github.com/quorate/quorate/internal/base/platform"
	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/internal/storage/disk"
)

const (
	// partSuffix marks an unverified file in the staging directory.
	partSuffix = ".part"
	// flushEvery is the number of bytes received between two flushes. A node does not read while it
	// flushes, so each flush must finish within the sender's timeout.
	flushEvery = 4 << 20
)

// receiveSnapshot receives a snapshot into the staging directory, has the Machine prepare it, and
// offers it to raft. Meanwhile the node keeps voting and applying committed entries. Verified files
// from an interrupted transfer are not sent again.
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
	n.inbox.call(func(l *loop) { l.offered = d.offer }) // loop.turn passes it to raft
}

// abortReceive ends a snapshot transfer that has failed or was refused.
func (n *Node) abortReceive(err error) {
	n.slave.Warn(fmt.Sprintf("Unexpected session error: %v", err))
	if errors.Is(err, errNoSpace) || platform.Is(err, syscall.ENOSPC) {
		n.clearStaging() // the log needs the space
	}
	n.releaseStaging(err)
}

// keepAlivePadding is filler for the slave's replies. It is encoded as a list of nameless files,
// which match no file of the sender and so have no effect. The filler gives sendSlowly enough bytes
// to keep the connection alive for a long time.
var keepAlivePadding = bytes.Repeat(appendText(appendText(nil, ""), string(make([]byte, sha256.Size))), 200)

// refuse rejects a snapshot. It delays the reply until the channel named until is closed or
// retryAfter has passed, which also delays the sender's next attempt.
func (n *Node) refuse(s stream, reason string, until <-chan struct{}) {
	b := appendText(nil, reason)
	err := s.sendSlowly(len(b), func(put func([]byte)) error {
		put(b)
		n.pause(retryAfter, until)
		return nil
	})
	if err != nil {
		n.log.Debug("Cannot send a snapshot refusal", "error", err)
	}
}

// pause waits until d has passed, the channel is closed, or the node stops.
func (n *Node) pause(d time.Duration, until <-chan struct{}) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-until:
	case <-n.stopping.Done():
	}
}

// prepare has the Machine prepare the staged snapshot, and then notifies the master that the
// snapshot is ready to install. Until then the master keeps the log entries that follow the
// snapshot. A failure to notify the master is not an error.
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
		n.awaitReplay()
		if failed = p.Prepare(n.stopping, n.path(dirStaging)); failed == nil {
			return nil
		}
		failed = fmt.Errorf("prepare the snapshot: %w", failed)
		n.setReceiveError(failed)
		n.fingerprints.clear() // the files on disk may differ from the bytes that were written
		n.pause(retryAfter, nil)
		return failed
	})
	if failed != nil {
		return failed
	}
	if err != nil {
		n.log.Debug("Cannot acknowledge a snapshot", "error", err)
	}
	return nil
}

// awaitReplay waits until the Machine has applied the committed entries. They may have the last good copy of
// data that is damaged in the snapshot.
func (n *Node) awaitReplay() {
	for commit := n.Status().Commit; n.Status().Applied < commit && n.failure() == nil && n.stopping.Err() == nil; {
		n.pause(tickInterval, nil)
	}
}

// A download is the slave's side of one snapshot transfer.
type download struct {
	n     *Node
	s     stream
	offer *pb.Message // the MsgSnap for raft
	files []snapshotFile
	held  map[string]bool // files that are already staged and have the expected size
	bytes int64           // total size of all files
	done  int64
	count int
}

// readManifest reads the snapshot's manifest and checks that the node can receive it. If the
// returned download is nil, the error cannot be sent to the master.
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
		return nil, fmt.Errorf("misaddressed snapshot from %s to %s", idText(ID(m.GetFrom())), idText(ID(m.GetTo())))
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

// begin keeps usable files from an earlier transfer, removes all others, and checks that there is
// enough space for the missing files.
func (d *download) begin() error {
	n, fs, dir := d.n, d.n.fs, d.n.path(dirStaging)
	n.mu.Lock()
	n.mu.incoming.staged, n.mu.incoming.fetching = true, true
	n.mu.Unlock()
	n.inbox.call(func(l *loop) { l.attach.near = false }) // a node that needs a snapshot is not near the end of the master's log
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
	var kept []string
	for _, f := range found {
		path := fs.PathJoin(dir, f.name)
		if size, ok := want[f.name]; ok && size == f.size {
			d.held[f.name] = true
			kept = append(kept, path)
		} else if err := fs.Remove(path); err != nil {
			return err
		}
	}
	n.fingerprints.keep(kept)
	if err := d.reuseLocalFiles(); err != nil {
		return err
	}
	missing := int64(0)
	for _, f := range d.files {
		if !d.held[f.name] {
			missing += f.size
		}
	}
	if err := n.checkSpace(missing); err != nil {
		return d.noSpace(err)
	}
	return nil
}

// reply sends the list of staged files. Computing their fingerprints can take a long time, so the
// reply is sent slowly to keep the connection alive.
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
			sum, err := d.n.fingerprint(d.n.fs.PathJoin(d.n.path(dirStaging), f.name))
			if err != nil {
				sum = fingerprint{} // matches no file, so the file is sent again
			}
			put(appendText(nil, string(sum[:])))
			if err := d.n.stopping.Err(); err != nil {
				return err
			}
		}
		return nil
	})
}

// file receives one file, unless the master confirms that the staged copy is identical.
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
	if strings.Contains(f.name, "/") {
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
	d.n.fingerprints.remember(fs, path, sum)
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
		_, _ = sum.Write(b) // hash first: file.Write may modify b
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

// sync flushes the directories that contain the received files.
func (d *download) sync() error {
	dirs := map[string]bool{d.n.path(dirStaging): true}
	for _, f := range d.files {
		dirs[d.n.fs.PathDir(d.n.fs.PathJoin(d.n.path(dirStaging), f.name))] = true
	}
	for dir := range dirs {
		if err := disk.SyncDir(d.n.fs, dir); err != nil {
			return err
		}
	}
	return disk.SyncDir(d.n.fs, d.n.cfg.Dir)
}
