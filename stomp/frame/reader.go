package frame

import (
	"bytes"
	"io"
	"strings"
)

const (
	minBuffer        = 512      // what an idle connection pays
	maxBuffer        = 64 << 10 // what a busy one reads at once
	bodyChunk        = 16 << 10 // a body this small is allocated whole
	keptScratch      = 4 << 10  // scratch that survives a frame
	keptHeaders      = 128      // headers whose slice survives a frame
	fewHeaders       = 32       // up to here, a search for repeated headers is faster than a map
	shrinkAfterReads = 64       // reads of a quarter of the buffer before it is halved
)

// A Reader reads frames. It is not for use by several goroutines at once.
type Reader struct {
	src     io.Reader
	version Version
	limits  Limits

	buf        []byte // buf[pos:end] was read and not yet looked at
	pos, end   int
	smallReads int  // reads in a row that left most of buf unused
	crlf       bool // the frame's command ended with CR LF

	line  []byte // a line that did not lie in buf in one piece
	head  []byte // names and values of the frame's headers, unescaped
	spans []span // where they lie in head
	frame Frame
}

type span struct{ name, value, end int }

// NewReader returns a reader with the Default limits for a connection that has
// not agreed on a version. It allocates buffers when bytes are there to be read.
func NewReader(src io.Reader) *Reader { return &Reader{src: src, limits: Default()} }

// SetVersion says which version's escapes and line ends hold from here on.
func (r *Reader) SetVersion(v Version) { r.version = v }

// SetLimits replaces the limits, from the next frame on.
func (r *Reader) SetLimits(l Limits) { r.limits = l }

// Buffered is how many bytes were received and not yet read as frames: while
// it is not 0 another frame may follow without waiting.
func (r *Reader) Buffered() int { return r.end - r.pos }

// Read returns the next frame. The frame and its slice of headers are valid
// until the next Read; the strings and the body belong to the caller.
//
// The error is io.EOF where a stream ended between frames and
// io.ErrUnexpectedEOF within one, ErrMalformed or ErrTooBig for a frame after
// which nothing can be read any more, else the error of the source.
func (r *Reader) Read() (*Frame, error) {
	if err := r.skipEOL(); err != nil {
		return nil, err
	}
	f := &r.frame
	if cap(f.Headers) > keptHeaders {
		f.Headers = nil
	}
	*f = Frame{Headers: f.Headers[:0]}
	line, err := r.readLine(r.limits.Command, "command")
	if err != nil {
		return nil, unexpectedEOF(err)
	}
	r.crlf = bytes.HasSuffix(line, []byte{'\r'})
	f.Command = command(bytes.TrimRight(line, "\r \t"))
	if f.Command == "" {
		return nil, malformed("empty command")
	}
	size, err := r.readHead(f)
	if err != nil {
		return nil, unexpectedEOF(err)
	}
	if err := r.readBody(f, size); err != nil {
		return nil, unexpectedEOF(err)
	}
	r.shrink()
	return f, nil
}

// within turns the end of the stream in the middle of a frame into an error.
func unexpectedEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// skipEOL passes over heart-beats and the line ends that follow a frame, and over further
// NULs, with which some clients end their frames.
func (r *Reader) skipEOL() error {
	for {
		for r.pos < r.end {
			switch r.buf[r.pos] {
			case '\n', '\r', 0:
				r.pos++
			default:
				return nil
			}
		}
		if err := r.fill(); err != nil {
			return err
		}
	}
}

// readHead reads the headers and returns the announced length of the body, -1
// if there is none.
func (r *Reader) readHead(f *Frame) (size int, err error) {
	r.head, r.spans = r.head[:0], r.spans[:0]
	escaped := r.version >= V11 && f.Command != Connect && f.Command != Connected
	sum := 0
	for {
		line, err := r.readLine(r.limits.Line, "header line")
		if err != nil {
			return 0, err
		}
		sum += len(line) + 1
		if line = r.trimEOL(line, f.Command); len(line) == 0 {
			break
		}
		if sum > r.limits.Head {
			return 0, tooBig("bytes of headers", r.limits.Head)
		}
		if len(r.spans) == r.limits.Headers {
			return 0, tooBig("headers", r.limits.Headers)
		}
		r.addHeader(line, escaped)
	}
	r.setHeaders(f)
	return r.bodySize(f, sum)
}

// trimEOL takes the CR before the LF away where it is no part of the value: in
// 1.2, in the frame that negotiates [STOMP 1.2 Augmented BNF], and where the command
// ended with one, too.
func (r *Reader) trimEOL(line []byte, command string) []byte {
	n := len(line)
	if n == 0 || line[n-1] != '\r' {
		return line
	}
	if r.crlf || r.version == V12 || r.version == Unknown || command == Connect || command == Connected || n == 1 {
		return line[:n-1]
	}
	return line
}

// addHeader keeps a header line. One without a colon is a name with an empty value, and one
// without a name says nothing, as with ActiveMQ.
func (r *Reader) addHeader(line []byte, escaped bool) {
	name, value, _ := bytes.Cut(line, []byte{':'})
	if r.version <= V10 {
		// The examples of 1.0 write "name: value".
		name, value = bytes.TrimSpace(name), bytes.TrimSpace(value)
	}
	if len(name) == 0 {
		return
	}
	s := span{name: len(r.head)}
	r.head = appendUnescaped(r.head, name, escaped, r.version)
	s.value = len(r.head)
	r.head = appendUnescaped(r.head, value, escaped, r.version)
	s.end = len(r.head)
	r.spans = append(r.spans, s)
}

// sharedHead is the size up to which the headers of a frame are parts of one string. A header that outlives its
// frame, such as the name of a new queue, keeps that whole string in memory.
const sharedHead = 512

// giveHeaders adds the headers to f, without the repeated ones.
func (r *Reader) setHeaders(f *Frame) {
	var head string
	if len(r.head) <= sharedHead {
		head = string(r.head)
	}
	var seen map[string]bool
	if len(r.spans) > fewHeaders {
		seen = make(map[string]bool, len(r.spans))
	}
	for _, s := range r.spans {
		var line string
		if head != "" {
			line = head[s.name:s.end]
		} else {
			line = string(r.head[s.name:s.end])
		}
		name := line[:s.value-s.name]
		var repeated bool
		if seen == nil {
			_, repeated = f.Get(name)
		} else {
			repeated = seen[name]
			seen[name] = true
		}
		if !repeated {
			f.Headers = append(f.Headers, Header{name, line[len(name):]})
		}
	}
}

// bodiless reports whether frames with this command have no body [STOMP 1.2 Body]. Their
// content-length says nothing: clients copy the headers of a message into its ACK.
func bodiless(command string) bool {
	switch command {
	case Subscribe, Unsubscribe, Ack, Nack, Begin, Commit, Abort, Disconnect:
		return true
	}
	return false
}

// bodySize reads content-length: digits only, and within the limits.
func (r *Reader) bodySize(f *Frame, head int) (int, error) {
	v, ok := f.Get("content-length")
	if !ok || bodiless(f.Command) {
		return -1, nil
	}
	f.Counted = true
	limit := r.bodyLimit(head)
	digits := strings.TrimSpace(v)
	if digits == "" {
		return 0, malformed("content-length %.20q is not a number", v)
	}
	n := 0
	for _, c := range []byte(digits) {
		if c < '0' || c > '9' {
			return 0, malformed("content-length %.20q is not a number", v)
		}
		if n = n*10 + int(c-'0'); n > limit {
			return 0, tooBig("bytes of body announced", limit)
		}
	}
	return n, nil
}

// bodyLimit is how long a body may be after head bytes of headers.
func (r *Reader) bodyLimit(head int) int {
	limit := r.limits.Body
	if r.limits.Frame > 0 {
		limit = min(limit, max(0, r.limits.Frame-head))
	}
	return limit
}
