package replica

import (
	"errors"
	"maps"
	"slices"

	"github.com/quorate/quorate/internal/cluster/replica/membership"
	"github.com/quorate/quorate/internal/storage/scrub"
)

// Scrub reads the identity, the metadata files and the log, and reports the damaged files to p.
func (n *Node) Scrub(p *scrub.Pass) error {
	if err := n.failure(); err != nil {
		return err
	}
	err := p.Check(n.fs, n.path(fileIdentity), func() bool { return true }, func(f *scrub.File) error {
		_, err := membership.LoadIdentity(f.FS(), n.cfg.Dir)
		return err
	})
	for _, name := range slices.Sorted(maps.Keys(metaMagic)) {
		exists := func() bool { _, err := n.fs.Stat(n.path(name)); return err == nil } // each file is optional
		err = errors.Join(err, p.Check(n.fs, n.path(name), exists, func(f *scrub.File) error {
			if name == fileWatermark { // it is overwritten in place, so a concurrent read may be torn
				n.mark.writing <- struct{}{}
				defer func() { <-n.mark.writing }()
			}
			_, err := (&Node{fs: f.FS(), cfg: Config{Dir: n.cfg.Dir}}).readMeta(name)
			return err
		}))
	}
	return errors.Join(err, n.wal.Scrub(p))
}

// SetUnrepaired sets whether other nodes see in PeerStatus that this node has damaged data. A change is
// sent at once.
func (n *Node) SetUnrepaired(damaged bool) {
	if n.unrepaired.Swap(damaged) != damaged {
		n.inbox.call(func(l *loop) { l.reportDue = true })
	}
}
