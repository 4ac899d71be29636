package proc

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
)

// Lines collects the output of a process, so that a test can search it and wait for a line. It
// keeps all lines by default. For long runs, KeepLast limits it to the most recent lines.
type Lines struct {
	keep   int          // minimum number of lines to keep; 0 keeps all
	onLine func(string) // called for every line, in order; may be nil

	mu      sync.Mutex
	lines   []string
	dropped int // number of discarded lines before lines[0]
	changed chan struct{}
}

func newLines() *Lines { return &Lines{changed: make(chan struct{})} }

// KeepLast returns a value for Node.Log that keeps at least the last n lines. It passes each new
// line to onLine, which can write it to a file or check it.
func KeepLast(n int, onLine func(line string)) *Lines {
	l := newLines()
	l.keep, l.onLine = n, onLine
	return l
}

func (l *Lines) read(r io.Reader, copyTo io.Writer) {
	s := bufio.NewScanner(r)
	s.Buffer(nil, 1<<20)
	for s.Scan() {
		if copyTo != nil {
			fmt.Fprintln(copyTo, s.Text())
		}
		if l.onLine != nil {
			l.onLine(s.Text())
		}
		l.mu.Lock()
		l.lines = append(l.lines, s.Text())
		if l.keep > 0 && len(l.lines) > 2*l.keep {
			l.dropped += len(l.lines) - l.keep
			l.lines = append([]string(nil), l.lines[len(l.lines)-l.keep:]...)
		}
		close(l.changed)
		l.changed = make(chan struct{})
		l.mu.Unlock()
	}
}

// Mark returns the number of lines so far. Pass it to the other methods to search only later lines.
func (l *Lines) Mark() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dropped + len(l.lines)
}

// Since returns the lines after mark that have not been discarded.
func (l *Lines) Since(mark int) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]string(nil), l.lines[min(max(mark-l.dropped, 0), len(l.lines)):]...)
}

// Find returns the first line after mark that contains text, or "" if there is none.
func (l *Lines) Find(mark int, text string) string {
	for _, line := range l.Since(mark) {
		if strings.Contains(line, text) {
			return line
		}
	}
	return ""
}

// Count returns the number of lines after mark that contain text.
func (l *Lines) Count(mark int, text string) (n int) {
	for _, line := range l.Since(mark) {
		if strings.Contains(line, text) {
			n++
		}
	}
	return n
}

// Wait waits until a line after the mark contains the text.
func (l *Lines) Wait(ctx context.Context, mark int, text string) (string, error) {
	for {
		l.mu.Lock()
		changed := l.changed
		l.mu.Unlock()
		if line := l.Find(mark, text); line != "" {
			return line, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return "", fmt.Errorf("no line with %q: %w", text, ctx.Err())
		}
	}
}

// Tail returns the last n lines.
func (l *Lines) Tail(n int) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.lines[max(0, len(l.lines)-n):], "\n")
}
