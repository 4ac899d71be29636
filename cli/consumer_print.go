package cli

import (
	"fmt"
	"io"
	"strings"
	"sync"
)

// bodies prints the bodies of messages, each with a line break behind it.
type bodyPrinter struct {
	out      io.Writer
	terminal bool
	mu       sync.Mutex
}

// print returns an error if a body was not written as a whole. On a terminal control
// characters are shown, not obeyed.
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
		return fmt.Errorf("print a message, which stays in its queue: %w", err)
	}
	return nil
}
