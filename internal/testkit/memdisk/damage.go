package memdisk

// A Damage changes a file at an offset, as a faulty disk or file system would.
type Damage string

// The kinds of Damage.
const (
	FlipBit    Damage = "a flipped bit"
	ZeroPage   Damage = "a zeroed page"
	ZeroRest   Damage = "a zeroed end"
	Truncate   Damage = "a lost end"
	Unlink     Damage = "a lost directory entry"
	Unreadable Damage = "an unreadable page" // reads return EIO until the page is written
)

// Damages lists all kinds of Damage.
var Damages = []Damage{FlipBit, ZeroPage, ZeroRest, Truncate, Unlink, Unreadable}

// Damage durably damages a file. Open handles and other hard links see the change.
func (f *FS) Damage(name string, how Damage, at int) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	dir, base, n, err := f.existing("damage", name)
	switch {
	case err != nil:
	case how == Unlink:
		f.set(dir, base, nil)
		f.flushed(dir)
	case how == Unreadable:
		n.bad = new(at / page)
	default:
		n.data, n.flushed = how.apply(n.data, at), how.apply(n.flushed, at)
	}
	return err
}

func (d Damage) apply(b []byte, at int) []byte {
	switch first := at / page * page; {
	case at >= len(b):
	case d == FlipBit:
		b[at] ^= 1 << (at % 8)
	case d == ZeroPage:
		clear(b[first:min(first+page, len(b))])
	case d == ZeroRest:
		clear(b[at:])
	case d == Truncate:
		return b[:at]
	}
	return b
}

// touchesBad reports whether a range of bytes includes the unreadable page.
func (n *inode) touchesBad(at, length int) bool {
	return n.bad != nil && at < (*n.bad+1)*page && at+length > *n.bad*page
}
