package model

import (
	"fmt"
	"io"

	"github.com/quorate/quorate/internal/base/budget"
)

// MaxJSONValues limits the number of values in the JSON body of one request. A decoded value takes
// many times more memory than its text, so a limit on the body size alone does not bound the memory
// use.
const MaxJSONValues = 100_000

const (
	valueBytes     = 400     // a decoded value, with its share of the message or request around it
	selectorGrowth = 48      // the bytes of a compiled selector for each byte of its text
	selectorBytes  = 8 << 20 // the largest compiled selector
)

// LimitMessages returns a reader for the JSON text of messages. It charges each value to x before a decoder sees it, and
// fails once the text has more values than a request may have.
func LimitMessages(x *budget.Exchange, r io.Reader) io.Reader { return &jsonReader{x: x, r: r} }

// LimitJSON is LimitMessages for a text whose strings may be compiled, as a selector is.
func LimitJSON(x *budget.Exchange, r io.Reader) io.Reader {
	return &jsonReader{x: x, r: r, compiled: selectorBytes}
}

type jsonReader struct {
	x        *budget.Exchange
	r        io.Reader
	counter  JSONCounter
	compiled int // the part of selectorBytes that is not yet charged
}

// Read implements io.Reader.
func (j *jsonReader) Read(p []byte) (int, error) {
	n, err := j.r.Read(p)
	before := j.counter.Values
	if err := j.counter.Add(p[:n]); err != nil {
		return 0, err
	}
	compiled := min(j.compiled, selectorGrowth*n)
	j.compiled -= compiled
	if err := j.x.Charge(compiled + valueBytes*(j.counter.Values-before)); err != nil {
		return 0, err
	}
	return n, err
}

// A JSONCounter estimates the number of JSON values by counting the commas and opening brackets
// outside strings. Each of these characters precedes at most one value.
type JSONCounter struct {
	Values            int
	inString, escaped bool
}

// Add counts the next part of a text. It fails beyond MaxJSONValues.
func (c *JSONCounter) Add(text []byte) error {
	for _, b := range text {
		switch {
		case c.escaped:
			c.escaped = false
		case b == '"':
			c.inString = !c.inString
		case c.inString:
			c.escaped = b == '\\'
		case b == ',', b == '[', b == '{':
			c.Values++
		}
	}
	if c.Values > MaxJSONValues {
		return fmt.Errorf("more than %d JSON values, which is the limit for one request", MaxJSONValues)
	}
	return nil
}
