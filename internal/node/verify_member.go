package node

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/storage/disk"
	"github.com/quorate/quorate/internal/storage/scrub"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/storage/wal"
)

// verifyCatchUpTimeout is the time within which a member must reach the agreed position.
const verifyCatchUpTimeout = 30 * time.Second

var errVerifying = errors.New("another verification is running")

// A verifyJob is a member's part of a verification.
type verifyJob struct {
	n        *Node
	stream   *verifyStream
	daily    bool
	requests chan verifyMessage
	done     chan struct{} // closed when the next job may start
}

// serveVerify takes part in the verification that the given member coordinates.
func (n *Node) serveVerify(coordinator string, conn net.Conn) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	running.Go(func() { n.closeWhenLost(ctx, coordinator, conn) })
	j := &verifyJob{n: n, stream: newVerifyStream(conn), requests: make(chan verifyMessage, 1), done: make(chan struct{})}
	running.Go(func() { defer cancel(); j.readRequests(ctx) })

	digest, err := j.run(ctx)
	response := verifyMessage{Digest: digest}
	if err != nil {
		response.Problem = strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	for err = j.stream.send(response); err == nil; {
		var request verifyMessage
		if request, err = j.next(ctx); request.Result != nil {
			n.recordVerification(request.Result)
			return
		}
	}
}

func (j *verifyJob) readRequests(ctx context.Context) {
	for {
		request, err := j.stream.receive(0)
		if err != nil {
			return
		}
		select {
		case j.requests <- request:
		case <-ctx.Done():
			return
		}
	}
}

func (j *verifyJob) next(ctx context.Context) (verifyMessage, error) {
	select {
	case request := <-j.requests:
		return request, nil
	case <-ctx.Done():
		return verifyMessage{}, fmt.Errorf("wait for the other nodes: %w", ctx.Err())
	}
}

// claim makes j the node's only job. An operator's request cancels the daily verification.
func (j *verifyJob) claim() error {
	if other := j.n.verifying.Load(); other != nil && other.daily && !j.daily {
		_ = other.stream.Close() // it may be closed already
		<-other.done
	}
	if !j.n.verifying.CompareAndSwap(nil, j) {
		return errVerifying
	}
	return nil
}

// run performs steps 1 to 4, except for the last response.
func (j *verifyJob) run(ctx context.Context) (digest string, err error) {
	n := j.n
	request, err := j.next(ctx)
	if err == nil && request.Version != store.DigestVersion {
		err = errors.New("runs a release that computes other digests")
	}
	if j.daily = request.Daily; err == nil {
		err = j.claim()
	}
	if err != nil {
		return "", err
	}
	defer close(j.done)
	defer n.verifying.Store(nil)
	if j.daily { // the scrubber checks the files
		return j.digest(ctx, backgroundRate)
	}
	digest, err = j.digest(ctx, requestedRate)
	damaged, scrubErr := n.scrub(ctx, n, requestedRate)
	if len(damaged) > 0 {
		return digest, n.damagedFileError(damaged...)
	}
	n.confirmRepairs(ctx) // so that the status agrees with the result
	return digest, cmp.Or(err, scrubErr)
}

// damagedFileError returns the error of a verification that has found damage, with a remedy. The paths may
// be unknown.
func (n *Node) damagedFileError(paths ...string) error {
	found := "a file is damaged"
	if len(paths) > 0 {
		found += " (" + strings.Join(paths, ", ") + ")"
	}
	if d := n.damage(); d.Replace || d.Lost > 0 { // the repair may need the operator
		return fmt.Errorf("%s: %s", found, d.Problem)
	}
	return fmt.Errorf("%s, and the node repairs it: run 'quorate cluster verify' again", found)
}

// digest makes the checkpoint, hashes it and removes it.
func (j *verifyJob) digest(ctx context.Context, rate int64) (digest string, err error) {
	n := j.n
	dir := filepath.Join(n.cfg.Store.Dir, disk.SnapshotDir, "verify")
	defer func() { err = errors.Join(err, n.env.FS.RemoveAll(dir)) }()
	if err := j.checkpoint(ctx, dir); err != nil {
		return "", err
	}
	return n.hashCheckpoint(ctx, dir, rate)
}

// hashCheckpoint returns the digest of the checkpoint in dir, unless the node has damaged data.
func (n *Node) hashCheckpoint(ctx context.Context, dir string, rate int64) (string, error) {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watching.Go(func() {
		for timing.Sleep(ctx, time.Second) == nil {
			if n.mustGiveWay(dir) {
				cancel(errors.New("the disk is nearly full"))
			}
		}
	})
	sum, err := n.store.DigestCheckpoint(dir, scrub.NewPass(ctx, rate, nil))
	file, _ := errors.AsType[*fs.PathError](err)
	switch d := n.damage(); {
	case file != nil && errors.Is(file.Err, store.ErrCorrupt): // the store shares the file, or has replaced it already
		n.log.Warn("The verification found a damaged file", "error", err.Error())
		return "", n.damagedFileError()
	case err != nil:
		return "", cmp.Or(context.Cause(ctx), err)
	case d.Files > 0:
		return "", n.damagedFileError()
	case d.Problem != "": // the digest may lack the damaged messages
		return "", errors.New(d.Problem)
	}
	return hex.EncodeToString(sum[:]), nil
}

// checkpoint accepts the request, and makes a checkpoint at the position that the members agree on.
func (j *verifyJob) checkpoint(ctx context.Context, dir string) error {
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(verifyCatchUpTimeout))
	defer cancel()
	if err := j.stream.send(verifyMessage{}); err != nil {
		return err
	}
	request, err := j.next(ctx)
	if err != nil {
		return err
	}
	return j.n.store.CheckpointAt(ctx, dir, func(applied wal.Index) (wal.Index, error) {
		position := max(applied, request.Position)
		if err := j.stream.send(verifyMessage{Position: position}); err != nil || request.Decide {
			return position, err
		}
		ctx, cancel := context.WithTimeout(ctx, timing.Timeout(2*verifyStepTimeout))
		defer cancel()
		agreed, err := j.next(ctx)
		if err == nil && agreed.Position < position {
			err = errors.New("reported its position too late")
		}
		return agreed.Position, err
	})
}

func (n *Node) recordVerification(v *console.Verification) {
	level := slog.LevelInfo
	switch v.Result {
	case console.ReplicasDiffer:
		level = slog.LevelError
	case console.ReplicasUnverified:
		level = slog.LevelWarn
	}
	n.log.Log(context.Background(), level, "Cluster verification: "+v.String())
	n.recordCheck(func(i *console.Integrity) {
		if i.Attempt = v; v.Result != console.ReplicasUnverified {
			i.Verification, i.Attempt = v, nil
		}
	})
}
