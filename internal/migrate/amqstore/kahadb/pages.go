package kahadb

import (
	"bytes"
	"errors"
	"fmt"
	"hash/adler32"
	"io/fs"
	"strconv"
	"strings"

	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/migrate/amqstore/content"
)

const (
	fileHeaderSize = 4096
	pageHeaderSize = 21
)

// pages reads the pages of an index file. The last batch of page writes in the redo file takes
// precedence over the index file.
type pages struct {
	data, redo *content.File
	size       int64           // the page size in bytes
	clean      bool            // ActiveMQ stopped normally
	redone     map[int64]int64 // offsets in the redo file, by page number
	seen       map[int64]bool  // pages already read; each page has one owner, so a second visit indicates a cycle
}

// openPages opens base.data and base.redo.
func openPages(base string) (*pages, error) {
	f, err := content.Open(base + ".data")
	if err != nil {
		return nil, err
	}
	p := &pages{data: f, seen: map[int64]bool{}}
	// The file header has two copies of the index properties. ActiveMQ writes the second copy last.
	for _, at := range []int64{fileHeaderSize / 2, 0} {
		if text := string(f.At(at, fileHeaderSize/2)); p.size == 0 && strings.Contains(text, "PageFile") {
			p.size, _ = strconv.ParseInt(property(text, "pageSize"), 10, 24) // checked below
			p.clean = property(text, "cleanShutdown") == "true"
		}
	}
	if p.size <= pageHeaderSize {
		err = errors.New("the file is not a KahaDB index")
	} else if !p.clean {
		err = p.loadRedo(base + ".redo")
	}
	if err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func property(text, name string) string {
	_, rest, _ := strings.Cut(text, "\n"+name+"=")
	value, _, _ := strings.Cut(rest, "\n")
	return strings.TrimSpace(value)
}

// loadRedo locates the pages of the last write batch in the redo file. A batch with a wrong
// checksum is ignored: ActiveMQ writes each batch to the redo file first, so no part of that batch
// has reached the index file.
func (p *pages) loadRedo(path string) (err error) {
	if p.redo, err = content.Open(path); errors.Is(err, fs.ErrNotExist) {
		return nil // enableIndexRecoveryFile is off
	} else if err != nil {
		return err
	}
	c := content.Cursor{Rest: p.redo.At(8, 12)}
	checksum, count := c.Int(8), c.Int(4)
	sum, found := adler32.New(), map[int64]int64{}
	for i := range count {
		at := fileHeaderSize + i*(8+p.size)
		c.Rest = p.redo.At(at, 8)
		if found[c.Int(8)] = at + 8; !p.redo.Copy(sum, at+8, p.size) {
			return p.redo.Err()
		}
	}
	if int64(sum.Sum32()) == checksum {
		p.redone = found
	}
	return nil
}

func (p *pages) close() {
	p.data.Close()
	if p.redo != nil {
		p.redo.Close()
	}
}

// read returns a cursor for the value that starts on the given page. The value may continue on
// further pages.
func (p *pages) read(page int64) (*content.Cursor, error) {
	const continued, last = 1, 2
	var value []byte
	for {
		var b []byte
		if at, ok := p.redone[page]; ok {
			b = p.redo.At(at, p.size)
		} else if page >= 0 && page < 1<<38 {
			b = p.data.At(fileHeaderSize+page*p.size, p.size)
		}
		if b == nil {
			return nil, fmt.Errorf("page %d is beyond the end of the file", page)
		}
		c := content.Cursor{Rest: b}
		kind, _, next := c.Int(1), c.Int(8), c.Int(8)
		switch seen := p.seen[page]; {
		case !seen && kind == continued:
			value, p.seen[page], page = append(value, b[pageHeaderSize:]...), true, next
		case !seen && kind == last && next >= pageHeaderSize && next <= p.size:
			p.seen[page] = true
			return &content.Cursor{Rest: append(value, b[pageHeaderSize:next]...)}, nil
		default:
			return nil, fmt.Errorf("page %d at byte %d is not valid", page, fileHeaderSize+page*p.size)
		}
	}
}

// checkFullyRead returns an error unless decoding has consumed exactly the whole page. This check
// detects corruption, for which the index has no checksums.
func checkFullyRead(c *content.Cursor, page int64) error {
	if c.Short || len(c.Rest) > 0 {
		return fmt.Errorf("page %d is malformed", page)
	}
	return nil
}

// walkTree visits the entries of a B-tree in order. The function key decodes a key, and the
// function value decodes the value of that key.
func walkTree[K any](p *pages, root int64, key func(*content.Cursor) K, value func(K, *content.Cursor) error) error {
	for stack := []int64{root}; len(stack) > 0; {
		page := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		c, err := p.read(page)
		if err != nil {
			return err
		}
		var keys []K
		for n := c.Int(2); n > 0 && !c.Short; n-- {
			keys = append(keys, key(c))
		}
		if c.Bool() {
			children := make([]int64, len(keys)+1)
			for i := range children {
				children[len(keys)-i] = c.Int(8)
			}
			stack = append(stack, children...)
		} else {
			for _, k := range keys {
				if err := value(k, c); err != nil {
					return err
				}
			}
			c.Take(8) // skip the pointer to the next leaf
		}
		if err := checkFullyRead(c, page); err != nil {
			return err
		}
	}
	return nil
}

// walkList visits a linked list with text keys.
func walkList(p *pages, page int64, value func(string, *content.Cursor)) error {
	for page != -1 {
		c, err := p.read(page)
		if err != nil {
			return err
		}
		next := c.Int(8)
		for n := c.Int(2); n > 0 && !c.Short; n-- {
			value(readText(c), c)
		}
		if err := checkFullyRead(c, page); err != nil {
			return err
		}
		page = next
	}
	return nil
}

func readLong(c *content.Cursor) int64 { return c.Int(8) }

// readText reads a string in Java's modified UTF-8.
func readText(c *content.Cursor) string {
	b := c.Take(c.Int(2) & 0xffff)
	if bytes.IndexByte(b, 0xc0) >= 0 || bytes.IndexByte(b, 0xed) >= 0 { // modified UTF-8 differs from UTF-8 only in sequences with these bytes
		if text, err := wire.DecodeText(append([]byte{0, 0, byte(len(b) >> 8), byte(len(b))}, b...)); err == nil {
			b = text
		}
	}
	return string(b)
}

func readLocation(c *content.Cursor) location { return locate(c.Int(4), c.Int(4)) }

// readOptionalLocation returns 0 if the location is absent.
func readOptionalLocation(c *content.Cursor) location {
	if !c.Bool() {
		return 0
	}
	return readLocation(c)
}
