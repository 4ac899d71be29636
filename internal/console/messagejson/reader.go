package messagejson

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// A Reader reads the messages of a file: JSON objects or arrays of them, with any white space in between. The file is
// UTF-8, or has a byte order mark. A Reader holds one message at a time.
type Reader struct {
	lines   lineCounter
	decoder *jsontext.Decoder
	limit   int
}

// A Record is the JSON text of one message in a file.
type Record struct {
	Line int    // where the message starts, from 1
	JSON []byte // valid until the next call of Next
}

// NewReader returns a Reader for r, which should be buffered. It reads little more than limit bytes of one message.
func NewReader(r io.Reader, limit int) *Reader {
	in := &Reader{limit: limit, lines: lineCounter{r: transform.NewReader(r, unicode.BOMOverride(transform.Nop))}}
	in.decoder = jsontext.NewDecoder(&in.lines)
	return in
}

// spaceBytes allows for the white space before a message.
const spaceBytes = 1 << 20

var errStopped = errors.New("the text is too long")

// Next returns the next message, or io.EOF. An error in the text names its line.
func (r *Reader) Next() (Record, error) {
	d := r.decoder
	r.lines.stop = d.InputOffset() + int64(r.limit) + spaceBytes
	for kind := d.PeekKind(); kind == ']' || kind == '[' && d.StackDepth() == 0; kind = d.PeekKind() {
		if _, err := d.ReadToken(); err != nil {
			return Record{}, r.locate(err, 0)
		}
	}
	unread := d.UnreadBuffer()
	line := r.lines.at(d.InputOffset() + int64(len(unread)-len(bytes.TrimLeft(unread, ", \t\r\n"))))
	text, err := d.ReadValue()
	switch {
	case errors.Is(err, errStopped), len(text) > r.limit:
		return Record{}, fmt.Errorf("line %d: the message has more than %d bytes of JSON, which is the node's limit", line, r.limit)
	case err != nil:
		return Record{}, r.locate(err, line)
	case text.Kind() != '{':
		return Record{}, fmt.Errorf(`line %d: expected a message such as {"text":"hello"}, and found %.40s`, line, text)
	}
	return Record{line, text}, nil
}

// locate adds the line to a syntax error. start is the first line of the message, or 0.
func (r *Reader) locate(err error, start int) error {
	e, ok := errors.AsType[*jsontext.SyntacticError](err)
	if !ok {
		return err
	}
	line := r.lines.at(e.ByteOffset)
	if start == 0 || start == line {
		return fmt.Errorf("line %d: %w", line, explain(err))
	}
	return fmt.Errorf("line %d: %w (in line %d)", start, explain(err), line)
}

// Parse decodes the record as Unmarshal does.
func (r Record) Parse() (*NewMessage, error) {
	n := new(NewMessage)
	if err := json.Unmarshal(r.JSON, n, readOptions); err != nil {
		return nil, explain(err)
	}
	return n, nil
}

// A lineCounter finds the lines of increasing offsets in the text that passes through it.
type lineCounter struct {
	r      io.Reader
	offset int64
	stop   int64   // the offset at which Read fails
	passed int     // newlines before the last offset
	ends   []int64 // the offsets of the later newlines
}

// Read implements io.Reader.
func (c *lineCounter) Read(p []byte) (int, error) {
	if c.offset >= c.stop {
		return 0, errStopped
	}
	n, err := c.r.Read(p[:min(int64(len(p)), c.stop-c.offset)])
	for line := range bytes.Lines(p[:n]) {
		if c.offset += int64(len(line)); line[len(line)-1] == '\n' {
			c.ends = append(c.ends, c.offset-1)
		}
	}
	return n, err
}

func (c *lineCounter) at(offset int64) int {
	for len(c.ends) > 0 && c.ends[0] < offset {
		c.passed, c.ends = c.passed+1, c.ends[1:]
	}
	return c.passed + 1
}
