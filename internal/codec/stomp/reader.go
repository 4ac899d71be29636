package stomp

import (
	"bytes"
	"io"
	"strings"
)

const (
	minBuffer        = 512      // buffer size of an idle connection
	maxBuffer        = 64 << 10 // buffer size of a busy connection
	bodyChunk        = 16 << 10 // a body up to this size is allocated at once
	keptScratch      = 4 << 10  // largest scratch buffer that is kept between frames
	keptHeaders      = 128      // largest header slice that is kept between frames
	fewHeaders       = 32       // up to this count, a linear search for repeated headers is faster than a map
	shrinkAfterReads = 64       // the buffer is halved after this many reads that fill at most a quarter of it
)

// A Reader reads frames. It is not safe for concurrent use.
type Reader struct {
	src     io.Reader
	version Version
	limits  Limits

	buf        []byte // buf[pos:end] is read but not yet parsed
	pos, end   int
	smallReads int  // consecutive reads that left most of buf unused
	crlf       bool // the frame's command ended with CR LF

	line  []byte // a line that spans several reads
	head  []byte // names and values of the frame's headers, unescaped
	spans []span // offsets of the headers in head
	frame Frame
}

type span struct{ name, value, end int }

// NewReader returns a reader with the Default limits and no negotiated version. It allocates its
// buffers on the first read.
func NewReader(src io.Reader) *Reader { return &Reader{src: src, limits: Default()} }

// SetVersion selects the escapes and line ends of subsequent frames.
func (r *Reader) SetVersion(v Version) { r.version = v }

// SetLimits replaces the limits, from the next frame on.
func (r *Reader) SetLimits(l Limits) { r.limits = l }

// Read returns the next frame. The frame and its slice of headers are valid until the next Read.
// The strings and the body belong to the caller.
//
// Read returns io.EOF if the stream ends between frames, and io.ErrUnexpectedEOF if it ends within
// a frame. After ErrMalformed or ErrTooBig the rest of the stream cannot be read. Any other error
// comes from the source.
func (r *Reader) Read() (*Frame, error) {
	r.frame.Body = nil // an idle connection must not keep its last body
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

// Partial returns the command and the headers that the last Read has parsed before its error.
func (r *Reader) Partial() *Frame { return &r.frame }

// unexpectedEOF converts io.EOF within a frame to io.ErrUnexpectedEOF.
func unexpectedEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// skipEOL skips heart-beats, line ends after a frame, and the extra NULs with which some clients
// end their frames.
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

// readHead reads the headers and returns the content-length, or -1 if there is none.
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
			return 0, tooBig("the total header size in bytes", r.limits.Head)
		}
		if len(r.spans) == r.limits.Headers {
			return 0, tooBig("the number of headers", r.limits.Headers)
		}
		r.addHeader(line, escaped)
	}
	r.setHeaders(f)
	return r.bodySize(f, sum)
}

// trimEOL removes a trailing CR unless it is part of the value. CR LF ends a line in STOMP 1.2, in
// the frames that negotiate the version [STOMP 1.2 Augmented BNF], and in a frame whose command
// line ended with CR LF.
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

// addHeader parses a header line. A line without a colon is a name with an empty value, and a line
// without a name is ignored, as in ActiveMQ.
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

// sharedHead is the total header size up to which all headers of a frame share the memory of one
// string. The size is limited because a header that outlives its frame, such as the name of a new
// queue, keeps that whole string in memory.
const sharedHead = 512

// setHeaders adds the parsed headers to f, and omits repeated headers.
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
// content-length is ignored, because clients copy the headers of a message into its ACK.
func bodiless(command string) bool {
	switch command {
	case Subscribe, Unsubscribe, Ack, Nack, Begin, Commit, Abort, Disconnect:
		return true
	}
	return false
}

// bodySize parses the content-length header, which must consist of digits and be within the limits.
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
			return 0, tooBig("content-length", limit)
		}
	}
	return n, nil
}

// bodyLimit returns the maximum body size of a frame with head bytes of headers.
func (r *Reader) bodyLimit(head int) int {
	limit := r.limits.Body
	if r.limits.Frame > 0 {
		limit = min(limit, max(0, r.limits.Frame-head))
	}
	return limit
}
