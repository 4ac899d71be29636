package cli

import (
	"fmt"
	"io"
	"strings"
	"sync"
)

// A bodyPrinter prints message bodies, each followed by a newline.
type bodyPrinter struct {
	out      io.Writer
	terminal bool
	mu       sync.Mutex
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
