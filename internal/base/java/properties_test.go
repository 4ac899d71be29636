package java

import (
	"reflect"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for text, want := range map[string][]Property{
		"a=1\r\nb : two words\rc three\n\n  d":    {{"a", "1", 1}, {"b", "two words", 2}, {"c", "three", 3}, {"d", "", 5}},
		"# x=1 \\\n! y\n  # z\na=1":               {{"a", "1", 4}},
		"a = b \\\r\n   c \r\nx=1":                {{"a", "b c ", 1}, {"x", "1", 3}},
		"a=b\\\\\nc=d\\":                          {{"a", `b\`, 1}, {"c", "d", 2}},
		`a\:b\=c\ d=\t\n\r\f\q\#`:                 {{"a:b=c d", "\t\n\r\fq#", 1}},
		`\u00fc=\ud83d\ude00 \u12 \uzzzz \ud83d.`: {{"ü", "😀 u12 uzzzz \ufffd.", 1}},
		"\xef\xbb\xbfa=1":                         {{"a", "1", 1}},
		"\xff\xfea\x00=\x00\xfc\x00\n\x00b\x00":   {{"a", "ü", 1}, {"b", "", 2}},
		"\xfe\xff\x00a\x00=\x00\xfc":              {{"a", "ü", 1}},
		"# M\xfcller\na=\\u00fc":                  {{"a", "ü", 2}},
		"a=ü":                                     {{"a", "ü", 1}},
		"a=1\na=2":                                {{"a", "1", 1}, {"a", "2", 2}},
		"=x\n:y":                                  {{"", "x", 1}, {"", "y", 2}},
		"":                                        nil,
		strings.Repeat("\\\n", 3) + "a==b":        {{"a", "=b", 4}},

		// As in Java 17, only a line with some text has a continuation.
		"\\\n#a=1\n \\\r\n !b=2\n\\\n\nc=3": {{"c", "3", 7}},
		"a=\\\n\\\n#b":                      {{"a", "#b", 1}},
	} {
		if got, err := ReadProperties([]byte(text)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q:\n got %+v, %v\nwant %+v", text, got, err, want)
		}
	}
}

func TestWrongEncodingIsRefused(t *testing.T) {
	for name, data := range map[string]string{
		"ISO 8859-1":                "a=1\r\nb=secr\xe9t",
		"marked as UTF-8":           "\xef\xbb\xbfa=1\nsecr\xe9t=b",
		"UTF-16 without a mark":     "#\x00\n\x00a\x00=\x00b\x00",
		"UTF-16 with a surrogate":   "\xff\xfe\n\x00a\x00=\x00\x00\xd8b\x00",
		"UTF-16 with an extra byte": "\xff\xfe\n\x00a\x00=\x00b",
	} {
		_, err := ReadProperties([]byte(data))
		if want := "line 2: a character is not valid in the file's encoding: save the file as UTF-8"; err == nil || err.Error() != want {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// FuzzParse checks that line numbers increase for any input, and that each property survives
// escaping and parsing again.
func FuzzParse(f *testing.F) {
	f.Add([]byte("a\\:b = c\\\n d\\u00fc\r\n# x"))
	f.Add([]byte("\xff\xfea\x00=\x00"))
	f.Add([]byte("\xff\xfe\xff\xfe"))
	f.Add([]byte(`\ud83d\ude00=\`))
	f.Fuzz(func(t *testing.T, data []byte) {
		line := 0
		all, _ := ReadProperties(data) // a refused file has no properties
		for _, p := range all {
			if p.Line <= line {
				t.Fatalf("line %d comes after %d", p.Line, line)
			}
			line = p.Line
			if p.Name == "" {
				continue
			}
			again := ParseProperties(escape(p.Name) + "=" + escape(p.Value))
			if len(again) != 1 || again[0].Name != p.Name || again[0].Value != p.Value {
				t.Fatalf("%q = %q comes back as %+v", p.Name, p.Value, again)
			}
		}
	})
}

func escape(s string) string {
	var b strings.Builder
	for _, r := range s {
		switch {
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\r':
			b.WriteString(`\r`)
		case r == '\t':
			b.WriteString(`\t`)
		case r == '\f':
			b.WriteString(`\f`)
		case strings.ContainsRune(`\ =:#!`, r):
			b.WriteString(`\` + string(r))
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}
