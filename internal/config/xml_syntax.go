package config

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

// entity matches the declaration of an internal entity. External entities are not read.
var (
	entity         = regexp.MustCompile(`<!ENTITY\s+([A-Za-z_][\w.-]*)\s+(?:"([^"%]*)"|'([^'%]*)')\s*>`)
	xmlComment     = regexp.MustCompile(`(?s)<!--.*?-->`)
	externalEntity = regexp.MustCompile(`<!ENTITY\s+([A-Za-z_][\w.-]*)\s+(?:SYSTEM|PUBLIC)\s`)
)

// maxNested is the maximum nesting depth of entities.
const maxNested = 8

// replaceEntities expands the declared entities. If a name is declared twice, the first declaration
// applies.
func replaceEntities(data []byte) ([]byte, error) {
	if !bytes.Contains(data, []byte("<!DOCTYPE")) {
		return data, nil
	}
	entities := entity.FindAllSubmatch(xmlComment.ReplaceAll(data, nil), 100)
	for range maxNested {
		found := false
		for _, m := range entities {
			name, text := append(append([]byte("&"), m[1]...), ';'), append(m[2], m[3]...)
			n := bytes.Count(data, name)
			if len(data)+n*len(text) > maxFileSize {
				return nil, fmt.Errorf("the file has more than %d bytes after its entities are expanded", maxFileSize)
			}
			if n > 0 {
				data, found = bytes.ReplaceAll(data, name, text), true
			}
		}
		if !found {
			break
		}
	}
	return data, nil
}

// explain adds the likely cause to a syntax error of the XML decoder.
func (r *treeReader) explain(err *xml.SyntaxError) error {
	text := fmt.Sprintf("line %d: %s", err.Line, err.Msg)
	if open := bytes.LastIndex(r.data, []byte("<!--")); strings.Contains(err.Msg, "unexpected EOF") && open >= 0 && !bytes.Contains(r.data[open:], []byte("-->")) {
		return fmt.Errorf("%s: the comment of line %d has no -->", text, r.line(open))
	}
	if _, name, ok := strings.Cut(err.Msg, "invalid character entity &"); ok {
		// The message omits the name, because the text after a literal & may be the rest of a password.
		return fmt.Errorf("line %d: invalid character entity: %s", err.Line, r.explainEntity(strings.TrimSuffix(name, ";"), strings.HasSuffix(name, ";")))
	}
	lines := bytes.Split(r.data, []byte("\n"))
	if err.Line < 1 || err.Line > len(lines) {
		return fmt.Errorf("%s", text)
	}
	quoted := rune(0)
	for _, c := range string(lines[err.Line-1]) {
		switch {
		case quoted != 0:
			if c == quoted {
				quoted = 0
			}
		case c == '"' || c == '\'':
			quoted = c
		case strings.ContainsRune(typographicQuotes, c):
			return fmt.Errorf("%s: %c (%U) is not an XML quotation mark: write \"", text, c, c)
		case c > unicode.MaxASCII && (unicode.IsSpace(c) || firstInvisible(string(c)) != 0):
			return fmt.Errorf("%s: %U is not valid white space in XML: write an ordinary space", text, c)
		}
	}
	return fmt.Errorf("%s", text)
}

// explainEntity says why an entity could not be read.
func (r *treeReader) explainEntity(name string, complete bool) string {
	for _, m := range externalEntity.FindAllSubmatch(r.data, 100) {
		if string(m[1]) == name {
			return "external entities are not read: write the text in this file"
		}
	}
	if complete {
		return "the entity is not declared; write &amp; for a literal &"
	}
	return "write &amp; for a literal &"
}

// fileKindHint guesses the type of a file that has no XML element, and returns a suffix for the
// error.
func fileKindHint(data []byte) string {
	switch {
	case len(bytes.TrimSpace(data)) == 0:
		return ": it is empty; expected an activemq.xml"
	case bytes.Contains(data, []byte("clientPort")) || bytes.Contains(data, []byte("tickTime")):
		return ": this looks like a ZooKeeper configuration; expected an activemq.xml"
	case regexp.MustCompile(`(?m)^[\w.-]+\s*[=:]`).Match(data):
		return ": this looks like a properties file; expected an activemq.xml"
	}
	return "; expected an activemq.xml"
}
