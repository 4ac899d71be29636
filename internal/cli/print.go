package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"
)

// ANSI codes of the colours and styles that are used on a terminal.
const (
	red    = "31"
	green  = "32"
	yellow = "33"
	cyan   = "36"
	bold   = "1"
)

// A painter colours text if it is true, and leaves text unchanged otherwise.
type painter bool

// paintFor returns the painter for out. Colours are enabled only on a terminal, and not if NO_COLOR
// is set or TERM is "dumb".
func paintFor(out io.Writer) painter {
	f, ok := out.(*os.File)
	return painter(ok && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb" && isTerminal(f))
}

func isTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

func (p painter) colour(colour, text string) string {
	if !p {
		return text
	}
	return "\x1b[" + colour + "m" + text + "\x1b[0m"
}

func printJSON(out io.Writer, v any) error { return encodeJSON(out, v, "  ") }

// printJSONLine prints one value of a stream.
func printJSONLine(out io.Writer, v any) error { return encodeJSON(out, v, "") }

func encodeJSON(out io.Writer, v any, indent string) error {
	var b strings.Builder
	enc := json.NewEncoder(&b)
	enc.SetIndent("", indent)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return err
	}
	_, err := io.WriteString(out, escapeJSONControls(b.String()))
	return err
}

// escapeJSONControls replaces terminal control characters in JSON text with \u escapes.
// encoding/json leaves some of them unescaped.
func escapeJSONControls(text string) string {
	draws := func(r rune) bool { return r != '\n' && isTerminalControl(r) }
	if !strings.ContainsFunc(text, draws) {
		return text
	}
	var b strings.Builder
	for _, r := range text {
		if draws(r) {
			fmt.Fprintf(&b, "\\u%04x", r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// printable replaces control characters and bidirectional controls with Go escapes. Clients choose
// destination names and other text, and must not be able to control the operator's terminal.
func printable(s string) string {
	if !strings.ContainsFunc(s, isTerminalControl) {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		if isTerminalControl(r) {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// isTerminalControl reports whether r is a control character or changes the direction of text.
func isTerminalControl(r rune) bool {
	return unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)
}

// printTable prints rows under headings, in aligned columns. If paint is not nil, it colours each
// cell.
func printTable(out io.Writer, headings []string, rows [][]string, paint func(row, column int, cell string) string) error {
	width := make([]int, len(headings))
	for _, row := range append([][]string{headings}, rows...) {
		for i, cell := range row {
			cell = printable(cell)
			row[i] = cell
			width[i] = max(width[i], utf8.RuneCountInString(cell))
		}
	}
	var b strings.Builder
	line := func(n int, row []string) {
		for i, cell := range row {
			shown := cell
			if paint != nil && n >= 0 {
				shown = paint(n, i, cell)
			}
			b.WriteString(shown)
			if i < len(row)-1 {
				b.WriteString(strings.Repeat(" ", width[i]-utf8.RuneCountInString(cell)+2))
			}
		}
		b.WriteByte('\n')
	}
	line(-1, headings)
	for n, row := range rows {
		line(n, row)
	}
	_, err := io.WriteString(out, b.String())
	return err
}

// size formats a number of bytes in ActiveMQ's notation, such as 4.0 kb or 1.5 mb.
func size(n int64) string {
	const units = "kmgt"
	if n < 1<<10 {
		return strconv.FormatInt(n, 10) + " b"
	}
	f, u := float64(n)/(1<<10), 0
	for f >= 1<<10 && u < len(units)-1 {
		f, u = f/(1<<10), u+1
	}
	return strconv.FormatFloat(f, 'f', 1, 64) + " " + units[u:u+1] + "b"
}
