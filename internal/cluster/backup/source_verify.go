package backup

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/quorate/quorate/internal/storage/store"
)

// verifyRate limits the bytes per second that a node reads to verify a checkpoint.
const verifyRate = 100 << 20

// A Verifier is a Source that verifies its own checkpoints. Streamed and encrypted backups need it,
// because the program that makes them cannot read them back.
type Verifier interface {
	Verify(ctx context.Context, checkpointID string) (Verification, error)
}

// A Verification describes a checkpoint whose records are all intact.
type Verification struct {
	Holds  store.Summary     `json:"holds"`
	SHA256 map[string]string `json:"sha256"` // by file name
}

// Verify implements Verifier.
func (r *Remote) Verify(ctx context.Context, checkpointID string) (v Verification, err error) {
	err = r.Ask(ctx, http.MethodPost, "/copies/"+url.PathEscape(checkpointID)+"/verify", &v)
	return v, err
}

// Verify implements Verifier.
func (k *Keeper) Verify(ctx context.Context, id string) (v Verification, err error) {
	s, release, err := k.use(id)
	if err != nil {
		return v, err
	}
	defer release()
	limit := &rateLimiter{rate: verifyRate}
	v.SHA256 = map[string]string{}
	for name, size := range s.files { // checksums first, so that no damage can arise between the two steps unnoticed
		if v.SHA256[name], err = send(ctx, k, id, &File{Name: name, Size: size}, io.Discard, limit); err != nil {
			return v, fmt.Errorf("read %s: %w", name, err)
		}
	}
	v.Holds, err = store.Summarize(ctx, limitedFS{k.cfg.FS, limit}, s.dir, true, io.Discard)
	return v, sourceDamage(ctx, err)
}

// sourceDamage adds the remedy to the error of a new backup's verification.
func sourceDamage(ctx context.Context, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	}
	return fmt.Errorf("%w and does not count: %w\nthe node's store is probably damaged: run 'quorate cluster verify', or back up another node", ErrDamaged, err)
}

// verifierOf returns src as a Verifier, or nil if the node of checkpoint s is too old to be one.
func verifierOf(src Source, s *Shot) Verifier {
	if v, ok := src.(Verifier); ok && s.Verifiable {
		return v
	}
	return nil
}

// verifyAt has the node verify its checkpoint, and checks that c has received exactly those files.
func (c *Copy) verifyAt(ctx context.Context, node Verifier, checkpointID string) error {
	v, err := node.Verify(ctx, checkpointID)
	if err != nil {
		return err
	}
	for _, f := range c.Files {
		if f.SHA256 != v.SHA256[f.Name] {
			return fmt.Errorf("%w: %s differs from the file that the node has verified", ErrDamaged, f.Name)
		}
	}
	c.Holds, c.Verified = &v.Holds, true
	return nil
}
