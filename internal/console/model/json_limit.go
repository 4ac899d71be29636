package model

import (
	"fmt"
	"io"
)

// MaxJSONValues limits the number of values in the JSON body of one request. A decoded value takes
// many times more memory than its text, so a limit on the body size alone does not bound the memory
// use.
const MaxJSONValues = 100_000

// LimitJSON returns a reader that fails once the JSON text in r has more values than a request may have.
func LimitJSON(r io.Reader) io.Reader { return &jsonCounter{r: r} }

// A jsonCounter estimates the number of JSON values by counting the commas and opening brackets
// outside strings. Each of these characters precedes at most one value.
type jsonCounter struct {
	r                 io.Reader
	values            int
	inString, escaped bool
}

// Read implements io.Reader.
func (c *jsonCounter) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	for _, b := range p[:n] {
		switch {
		case c.escaped:
			c.escaped = false
		case b == '"':
			c.inString = !c.inString
		case c.inString:
			c.escaped = b == '\\'
		case b == ',', b == '[', b == '{':
			c.values++
		}
	}
	if c.values > MaxJSONValues {
		return 0, fmt.Errorf("more than %d JSON values: split the request", MaxJSONValues)
	}
	return n, err
}
