package cli

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/quorate/quorate/client"
)

// A bodyPrinter prints message bodies, each followed by a newline.
type bodyPrinter struct {
	out      io.Writer
	terminal bool
	json     bool
	mu       sync.Mutex
}

// A printedMessage is a line of "consumer --print --json".
type printedMessage struct {
	ID      string            `json:"id"`
	Headers map[string]string `json:"headers"`
	Text    *string           `json:"text,omitempty"`
	Base64  []byte            `json:"base64,omitempty"` // a body that is not UTF-8
}

// print prints the body of a message, or with --json also its headers.
func (b *bodyPrinter) print(d *client.Delivery) error {
	if !b.json {
		return b.write(d.Body)
	}
	m := printedMessage{ID: d.Header("message-id"), Headers: map[string]string{}, Base64: d.Body}
	for _, h := range slices.Backward(d.Headers) { // the first of repeated headers counts
		m.Headers[h.Name] = h.Value
	}
	if utf8.Valid(d.Body) {
		m.Text, m.Base64 = new(string(d.Body)), nil
	}
	var line bytes.Buffer
	if err := printJSONLine(&line, m); err != nil {
		return err
	}
	return b.write(bytes.TrimSpace(line.Bytes()))
}

// write prints one body. It returns an error unless the whole body was written. On a terminal,
// control characters are escaped.
func (b *bodyPrinter) write(body []byte) error {
	text := string(body)
	if b.terminal {
		lines := strings.Split(text, "\n")
		for i, l := range lines {
			lines[i] = printable(l)
		}
		text = strings.Join(lines, "\n")
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, err := io.WriteString(b.out, text+"\n"); err != nil {
		return fmt.Errorf("cannot print a message, so it stays in its queue: %w", err)
	}
	return nil
}
