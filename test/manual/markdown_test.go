package manual

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const root = "../.."

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// read returns a file of the repository.
func read(name string) string { return string(must(os.ReadFile(filepath.Join(root, name)))) }

func exists(name string) bool {
	_, err := os.Stat(filepath.Join(root, name))
	return err == nil
}

// tracked returns the files in Git that match a pattern, relative to the root of the repository.
func tracked(t *testing.T, pattern string) []string {
	t.Helper()
	out, err := exec.Command("git", "-C", root, "ls-files", "-z", pattern).Output()
	if err != nil {
		t.Skipf("this test needs a Git work tree: %v", err)
	}
	return slices.DeleteFunc(strings.Split(string(out), "\x00"), func(name string) bool { return name == "" || !exists(name) })
}

// A line is a line of a Markdown file.
type line struct {
	where string // file:number
	text  string
}

// A block is a fenced or indented code block.
type block struct {
	language string
	heading  string // the heading of the section that contains the block
	lines    []line
}

func (b block) text() string {
	var text strings.Builder
	for _, l := range b.lines {
		text.WriteString(l.text + "\n")
	}
	return text.String()
}

// A page is a parsed Markdown file.
type page struct {
	prose   []line
	blocks  []block
	anchors map[string]bool
}

var (
	headingLine = regexp.MustCompile(`^#{1,6} +(.*)`)
	listMarker  = regexp.MustCompile(`^ *([-*]|\d+\.) +`)
	codeSpan    = regexp.MustCompile("`[^`]+`")
	inlineLink  = regexp.MustCompile(`\]\(([^)\s]+)[^)]*\)`)
	htmlAnchor  = regexp.MustCompile(`<a (?:id|name)="([^"]+)"`)
	notInAnchor = regexp.MustCompile(`[^\pL\pN_ -]`)
)

func parseFile(name string) page { return parse(name, read(name)) }

// parse separates prose from code blocks. It supports the subset of Markdown that the project uses.
func parse(name, text string) page {
	p := page{anchors: map[string]bool{}}
	var (
		heading          string
		fenced, indented bool
		margin           int // indentation of the current code block
		listMargin       int // indentation of the text of the current list item
		afterBlank       = true
	)
	for i, text := range strings.Split(text, "\n") {
		l := line{fmt.Sprintf("%s:%d", name, i+1), text}
		content := strings.TrimLeft(text, " ")
		indent := len(text) - len(content)
		switch {
		case strings.HasPrefix(content, "```"):
			if fenced, indented, margin = !fenced, false, indent; fenced {
				p.blocks = append(p.blocks, block{language: content[3:], heading: heading})
			}
		case fenced || indented && (content == "" || indent >= margin):
			last := &p.blocks[len(p.blocks)-1]
			last.lines = append(last.lines, line{l.where, text[min(margin, indent):]})
		case content == "":
		case afterBlank && indent >= listMargin+4:
			indented, margin = true, listMargin+4
			p.blocks = append(p.blocks, block{heading: heading, lines: []line{{l.where, text[margin:]}}})
		default:
			indented = false
			if marker := listMarker.FindString(text); marker != "" {
				listMargin = len(marker)
			} else if afterBlank {
				listMargin = min(listMargin, indent)
			}
			if m := headingLine.FindStringSubmatch(text); m != nil {
				heading = m[1]
				p.addAnchor(heading)
			}
			for _, m := range htmlAnchor.FindAllStringSubmatch(text, -1) {
				p.anchors[m[1]] = true
			}
			p.prose = append(p.prose, l)
		}
		afterBlank = content == ""
	}
	return p
}

// addAnchor adds the anchor that GitHub generates for a heading. Repeated headings are numbered.
func (p page) addAnchor(heading string) {
	base := strings.ToLower(inlineLink.ReplaceAllString(heading, ""))
	base = strings.ReplaceAll(notInAnchor.ReplaceAllString(base, ""), " ", "-")
	anchor := base
	for n := 1; p.anchors[anchor]; n++ {
		anchor = fmt.Sprintf("%s-%d", base, n)
	}
	p.anchors[anchor] = true
}

// code returns the lines of all code blocks, with continuation lines joined, and all code spans.
func (p page) code() (lines []line) {
	for _, b := range p.blocks {
		continued := false
		for _, l := range b.lines {
			if !continued {
				lines = append(lines, line{where: l.where})
			} else {
				l.text = strings.TrimSpace(l.text)
			}
			l.text, continued = strings.CutSuffix(l.text, `\`)
			lines[len(lines)-1].text += l.text
		}
	}
	for _, l := range p.prose {
		for _, span := range codeSpan.FindAllString(l.text, -1) {
			lines = append(lines, line{l.where, strings.Trim(span, "`")})
		}
	}
	return lines
}

func TestParse(t *testing.T) {
	p := parse("x.md", "# A `b.c`, d\n\n    one \\\n    two\n\n1. Step\n\n    prose `span`\n\n       three\n\n   ```sh\n   # four\n   ```\n## A b.c d")
	var code []string
	for _, l := range p.code() {
		if l.text != "" {
			code = append(code, l.text)
		}
	}
	if want := []string{"one two", "three", "# four", "b.c", "span"}; !slices.Equal(code, want) {
		t.Errorf("code = %q, want %q", code, want)
	}
	if len(p.anchors) != 2 || !p.anchors["a-bc-d"] || !p.anchors["a-bc-d-1"] {
		t.Errorf("anchors = %v, want a-bc-d and a-bc-d-1", p.anchors)
	}
}
