package messagejson

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"golang.org/x/text/encoding/unicode"
)

// readAll returns the line and the text of each message in a file, and the error that ends it.
func readAll(file string) string {
	var all strings.Builder
	for r := NewReader(iotest.OneByteReader(strings.NewReader(file)), 1<<20); ; {
		record, err := r.Next()
		if err == io.EOF {
			return all.String()
		} else if err != nil {
			return all.String() + err.Error()
		}
		fmt.Fprintf(&all, "%d:%s ", record.Line, must(record.Parse()).Text)
	}
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	const a, b = `{"text":"ä"}`, `{"text":"b"}`
	utf16 := func(order unicode.Endianness, mark unicode.BOMPolicy) string {
		return must(unicode.UTF16(order, mark).NewEncoder().String(a + "\r\n" + b + "\r\n"))
	}
	for _, c := range [][2]string{
		{"", ""},
		{"[]\n", ""},
		{a + "\n" + b, "1:ä 2:b "},
		{"\uFEFF" + a + "\r\n" + b + "\r\n", "1:ä 2:b "},
		{utf16(unicode.LittleEndian, unicode.UseBOM), "1:ä 2:b "},
		{utf16(unicode.BigEndian, unicode.UseBOM), "1:ä 2:b "},
		{"\n" + a + " \n\n\t\n" + b + "\n\n", "2:ä 5:b "},
		{"[\n  {\n    \"text\": \"ä\"\n  },\n  " + b + "\n]\n[" + a + "]", "2:ä 5:b 7:ä "},

		{utf16(unicode.LittleEndian, unicode.IgnoreBOM), "line 1: the text is not UTF-8: save the file as UTF-8"},
		{a + "\n{\"text\":\"\xe4\"}", "1:ä line 2: the text is not UTF-8: save the file as UTF-8"},
		{a + "\n{\"text\":\"b", "1:ä line 2: the JSON text ends too early"},
		{"[" + a + ",\n" + b, "1:ä 2:b line 2: the JSON text ends too early"},
		{"{\"text\":\"a\"\n" + b, "line 1: invalid JSON: invalid character '{' after object value (expecting ',' or '}') (in line 2)"},
		{a + "\n\"b\"", `1:ä line 2: expected a message such as {"text":"hello"}, and found "b"`},
	} {
		if got := readAll(c[0]); got != c[1] {
			t.Errorf("%q:\ngot  %s\nwant %s", c[0], got, c[1])
		}
	}
}

func TestReaderStopsInALongMessage(t *testing.T) {
	const short = `{"text":"a"}`
	for _, length := range []int{2, 8 << 20} {
		file := strings.NewReader(short + "\n\n" + `{"text":"` + strings.Repeat("a", length) + `"}`)
		r := NewReader(file, len(short))
		must(r.Next())
		_, err := r.Next()
		if read := file.Size() - int64(file.Len()); !strings.HasPrefix(fmt.Sprint(err), "line 3: the message has more than 12 bytes") || read > 2<<20 {
			t.Errorf("got %v after %d bytes", err, read)
		}
	}
}
