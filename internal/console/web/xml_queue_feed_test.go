package web_test

import (
	"encoding/xml"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A feed has what tools read from the views of a queue.
type feed struct {
	Link  string `xml:"queue>feed>rss"`
	Items []struct {
		Title string `xml:"title"`
		Link  string `xml:"link"`
		Text  string `xml:"description"`
	} `xml:"channel>item"`
	Summaries []string `xml:"entry>summary"`
	Messages  []struct {
		ID string `xml:"id,attr"`
	} `xml:"message"`
	Texts []string `xml:"org.apache.activemq.command.ActiveMQTextMessage>text"`
	Text  string   `xml:"text"`
}

func (s *testConsole) feed(path string) (f feed) {
	s.t.Helper()
	code, body := s.do(request{path: path, user: "monitor"})
	if err := xml.Unmarshal([]byte(body), &f); code != 200 || err != nil {
		s.t.Fatalf("%s: %d %.500s: %v", path, code, body, err)
	}
	return f
}

func TestFeedOfAQueue(t *testing.T) {
	s := open(t, true)
	texts := []string{"<a>&</a>", "second"}
	for _, text := range texts {
		s.Send(t, "a b/c", text)
	}
	rss := s.feed("/admin/" + s.feed("/admin/xml/queues.jsp").Link)
	if len(rss.Items) != 2 || rss.Items[0].Text != texts[0] {
		t.Fatalf("RSS: %+v", rss)
	}
	if got := s.feed(rss.Items[1].Link).Text; got != texts[1] {
		t.Errorf("the link of an item leads to %q", got)
	}
	const path = "/admin/queueBrowse/a%20b/c"
	if got := s.feed(path + "?view=rss&feedType=atom_1.0").Summaries; !slices.Equal(got, texts) {
		t.Errorf("Atom: %q", got)
	}
	if got := s.feed(path + "?view=xml").Texts; !slices.Equal(got, texts) {
		t.Errorf("XML: %q", got)
	}
	if got := s.feed(path + "?maxMessages=1").Messages; len(got) != 1 || got[0].ID != rss.Items[0].Title {
		t.Errorf("ids: %q", got)
	}
	for _, empty := range []string{path + "?selector=a=1", "/admin/queueBrowse/missing"} {
		if got := s.feed(empty).Messages; len(got) != 0 {
			t.Errorf("%s: %q", empty, got)
		}
	}
	for query, want := range map[string]int{"?msgId=x": 404, "?view=x": 400, "?selector=(": 400} {
		if code, body := s.do(request{path: path + query, user: "monitor"}); code != want {
			t.Errorf("%s: %d %s, want %d", query, code, body, want)
		}
	}
}

func TestFeedOfSeveralParts(t *testing.T) {
	s := open(t, true)
	const count = 5
	for i := range count {
		s.Send(t, "large", strconv.Itoa(i)+strings.Repeat("x", 2<<20))
	}
	got := s.feed("/admin/queueBrowse/large").Messages
	if len(got) != count || len(slices.Compact(got)) != count {
		t.Errorf("got %q, want %d messages", got, count)
	}
}
