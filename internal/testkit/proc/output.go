package proc

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
)

// Lines is the output of a process that a test can wait on. It is kept whole,
// or, for runs of hours, only its end.
type Lines struct {
	keep   int          // lines that are kept at least; 0: all
	onLine func(string) // is given every line, in order; may be nil

	mu      sync.Mutex
	lines   []string
	dropped int // lines that came before lines[0]
	changed chan struct{}
}

func newLines() *Lines { return &Lines{changed: make(chan struct{})} }

// KeepLast gives Lines for Node.Log that hold the last n lines at least, and hand
// each line to heard as it comes: to write it to a file, or to judge it.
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

// Mark gives the number of lines so far, a point to search from.
func (l *Lines) Mark() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dropped + len(l.lines)
}

// Since gives the lines after a mark, as far as they are kept.
func (l *Lines) Since(mark int) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]string(nil), l.lines[min(max(mark-l.dropped, 0), len(l.lines)):]...)
}

// Find gives the first line after a mark that contains the text, "" if none.
func (l *Lines) Find(mark int, text string) string {
	for _, line := range l.Since(mark) {
		if strings.Contains(line, text) {
			return line
		}
	}
	return ""
}

// Count gives the number of lines after a mark that contain the text.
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

// Tail gives the last n lines.
func (l *Lines) Tail(n int) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.lines[max(0, len(l.lines)-n):], "\n")
}
