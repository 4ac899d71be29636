package stomp

import (
	"bytes"
	"strconv"
)

// Open appends the command line of a frame. The caller then appends the headers and calls Close.
func Open(b []byte, command string) []byte { return append(append(b, command...), '\n') }

// AppendHeader appends one header line, escaped for version v. CONNECT and CONNECTED frames have no
// escapes, so use V10 for them regardless of the negotiated version.
func (v Version) AppendHeader(b []byte, name, value string) []byte {
	b = appendEscaped(b, name, v, true)
	b = append(b, ':')
	b = appendEscaped(b, value, v, false)
	return append(b, '\n')
}

// AppendValue appends an escaped header value, or part of one. The caller appends the header name
// and the line end itself.
func (v Version) AppendValue(b []byte, value string) []byte {
	return appendEscaped(b, value, v, false)
}

// AppendInt appends a header line with a number.
func (v Version) AppendInt(b []byte, name string, n int64) []byte {
	b = appendEscaped(b, name, v, true)
	b = append(b, ':')
	b = strconv.AppendInt(b, n, 10)
	return append(b, '\n')
}

// Close appends the blank line, the body, NUL and a newline. If the body contains NUL, the caller
// must have appended a content-length header.
func Close(b, body []byte) []byte {
	b = append(b, '\n')
	b = append(b, body...)
	return append(b, 0, '\n')
}

// Append appends the whole frame. It adds a content-length header if the frame is Counted or its
// body contains NUL.
func (f *Frame) Append(b []byte, v Version) []byte {
	if f.Command == Connect || f.Command == Connected {
		v = V10
	}
	b = Open(b, f.Command)
	for _, h := range f.Headers {
		if h.Name != "content-length" {
			b = v.AppendHeader(b, h.Name, h.Value)
		}
	}
	if f.Counted || bytes.IndexByte(f.Body, 0) >= 0 {
		b = v.AppendInt(b, "content-length", int64(len(f.Body)))
	}
	return Close(b, f.Body)
}
