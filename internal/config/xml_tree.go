package config

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"sort"
	"strings"
)

// Limits on a configuration file. A typical file has a few hundred elements.
const (
	maxFileSize = 4 << 20
	maxDepth    = 64
	maxElements = 50_000
)

// An element is an XML element. Names have no namespace prefix.
type element struct {
	name     string
	line     int
	attrs    []attribute
	children []*element
	text     []byte // character data of the element itself
	offset   int    // the length of the parent's text before this element

	namespace string
	prefixed  []string // the attributes that have another namespace
}

// An attribute has its own line number, because files often put each attribute on a separate line.
type attribute struct {
	name, value string
	line        int
}

// attr returns the value of the named attribute, or "".
func (e *element) attr(name string) string {
	for _, a := range e.attrs {
		if a.name == name {
			return a.value
		}
	}
	return ""
}

// A treeReader builds the element tree from the decoder's tokens.
type treeReader struct {
	data     []byte
	newlines []int // offsets
	dec      *xml.Decoder
	root     *element
	open     []*element
	count    int
}

// parseTree reads one XML document.
func parseTree(data []byte) (*element, error) {
	if len(data) > maxFileSize {
		return nil, fmt.Errorf("the file has %d bytes, but at most %d are allowed", len(data), maxFileSize)
	}
	data, err := xmlText(data)
	if err != nil {
		return nil, err
	}
	if data, err = replaceEntities(data); err != nil {
		return nil, err
	}
	r := &treeReader{data: data, dec: xml.NewDecoder(bytes.NewReader(data))}
	for i, b := range data {
		if b == '\n' {
			r.newlines = append(r.newlines, i)
		}
	}
	r.dec.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil } // the data is already UTF-8
	for {
		start := int(r.dec.InputOffset())
		tok, err := r.dec.Token()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			if syntax, ok := errors.AsType[*xml.SyntaxError](err); ok {
				return nil, r.explain(syntax)
			}
			return nil, fmt.Errorf("line %d: %w", r.line(start), err)
		}
		if err := r.token(tok, start); err != nil {
			return nil, fmt.Errorf("line %d: %w", r.line(start), err)
		}
	}
	if r.root == nil {
		return nil, fmt.Errorf("the file contains no XML element%s", fileKindHint(data))
	}
	return r.root, nil
}

func (r *treeReader) token(tok xml.Token, start int) error {
	switch t := tok.(type) {
	case xml.StartElement:
		return r.start(t, start)
	case xml.EndElement:
		r.open = r.open[:len(r.open)-1]
	case xml.Directive:
		if len(r.open) > 0 {
			return fmt.Errorf("<!%s is neither a comment nor an element: a comment begins with <!-- and ends with -->", clip(string(t)))
		}
	case xml.CharData:
		if len(r.open) > 0 {
			top := r.open[len(r.open)-1]
			top.text = append(top.text, t...)
		}
	}
	return nil
}

func (r *treeReader) start(t xml.StartElement, offset int) error {
	if r.count++; r.count > maxElements {
		return fmt.Errorf("more than %d elements", maxElements)
	}
	if len(r.open) >= maxDepth {
		return fmt.Errorf("elements are nested more than %d deep", maxDepth)
	}
	e := &element{name: t.Name.Local, namespace: t.Name.Space, line: r.line(offset)}
	lines := r.attributeLines(offset, int(r.dec.InputOffset()))
	for _, a := range t.Attr {
		if a.Name.Space == "xmlns" || a.Name.Local == "xmlns" || strings.Contains(a.Name.Space, "XMLSchema-instance") {
			continue
		}
		line, ok := lines[a.Name.Local]
		if !ok {
			line = e.line
		}
		if a.Name.Space != "" && a.Name.Space != e.namespace {
			e.prefixed = append(e.prefixed, strings.TrimSuffix(a.Name.Local, "-ref"))
		}
		if a.Name.Space == shortProperties {
			e.children = append(e.children, shortProperty(a, line))
			continue
		}
		e.attrs = append(e.attrs, attribute{name: a.Name.Local, value: a.Value, line: line})
	}
	switch {
	case len(r.open) > 0:
		parent := r.open[len(r.open)-1]
		parent.children, e.offset = append(parent.children, e), len(parent.text)
	case r.root == nil:
		r.root = e
	default:
		return fmt.Errorf("a second root element <%s>", e.name)
	}
	r.open = append(r.open, e)
	return nil
}

// shortProperties is Spring's p-namespace, in which p:a="b" means <property name="a" value="b"/>.
const shortProperties = "http://www.springframework.org/schema/p"

func shortProperty(a xml.Attr, line int) *element {
	name, isReference := strings.CutSuffix(a.Name.Local, "-ref")
	kind := "value"
	if isReference {
		kind = "ref"
	}
	return &element{name: "property", line: line, attrs: []attribute{{"name", name, line}, {kind, a.Value, line}}}
}

// line returns the 1-based line number of a byte offset.
func (r *treeReader) line(offset int) int { return sort.SearchInts(r.newlines, offset) + 1 }

// attributeLines returns the line of each attribute in the start tag between two offsets.
func (r *treeReader) attributeLines(from, to int) map[string]int {
	if from < 0 || to > len(r.data) || from >= to || r.data[from] != '<' {
		return nil
	}
	lines := map[string]int{}
	tag := r.data[from:to]
	for i := 0; i < len(tag); {
		eq := bytes.IndexByte(tag[i:], '=')
		if eq < 0 {
			break
		}
		eq += i
		name := bytes.TrimSpace(tag[i:eq])
		if cut := bytes.LastIndexAny(name, " \t\r\n:"); cut >= 0 {
			name = name[cut+1:]
		}
		quote := bytes.IndexAny(tag[eq:], `"'`)
		if quote < 0 {
			break
		}
		quote += eq
		end := bytes.IndexByte(tag[quote+1:], tag[quote])
		if end < 0 {
			break
		}
		if len(name) > 0 {
			lines[string(name)] = r.line(from + bytes.LastIndex(tag[:eq], name))
		}
		i = quote + end + 2
	}
	return lines
}
