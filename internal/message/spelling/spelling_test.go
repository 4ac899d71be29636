package spelling

import (
	"strings"
	"testing"
)

func TestPath(t *testing.T) {
	for text, want := range map[string]string{
		"a": "/queue/a", " a ": "/queue/a", "/queue/a": "/queue/a", "queue://a": "/queue/a", "queue/a": "/queue/a", "queue:a": "/queue/a",
		"Queue://a": "/queue/a", "/QUEUE/a ": "/queue/a", "/queue://a": "/queue/a", "topic:a": "/topic/a", "topic/a.b": "/topic/a.b", "TOPIC://a/b": "/topic/a/b",
		"/queue/queue/a": "/queue/queue/a", "queues": "/queue/queues", "queue": "/queue/queue", "queue.a": "/queue/queue.a", "a/b": "/queue/a/b",
		"/queue//a": "/queue//a", "queue:///a": "/queue//a", "queue://http://a": "/queue/http://a", "/queue/ a": "/queue/a",
		"/queue/a,b": "/queue/a,b", "a, topic://b": "/queue/a,/topic/b", "'/queue/a'": "/queue/a", `"a"`: "/queue/a", `"a","b"`: "/queue/a,b", "a;b": "/queue/a;b",
		"/temp-queue/a": "/temp-queue/a", "temp-queue://a": "/temp-queue/a", "/temp-topic/a:b": "/temp-topic/a:b",
		"temp-queue://ID:h-1:1:1": "/remote-temp-queue/ID:h-1:1:1", "/remote-temp-topic/ID:h-1:1:1": "/remote-temp-topic/ID:h-1:1:1",
		"'topic://a?x=http://b, c'": "/topic/a?x=http://b, c",
	} {
		got, err := Path(text)
		if again, _ := Path(got); err != nil || got != want || again != want {
			t.Errorf("%q: got %q (%v) and then %q, want %q", text, got, err, again, want)
		}
	}
}

func TestMistakes(t *testing.T) {
	for want, texts := range map[string][]string{
		"a name is missing":           {"", `""`, "/queue/", "queue://", "/queue/a,", "/topic/?x=1", "/remote-temp-queue/"},
		"expected /queue/NAME":        {"/queues/a", "/a", "/temp-a", "tpoic://a", "tcp://host:61616", "a,topics://b"},
		"typographic quotation marks": {"\u201ca\u201d", "/queue/\u201ea"},
		"commas":                      {"/queue/a;/queue/b"},
	} {
		for _, text := range texts {
			if got, err := Path(text); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: got %q, %v; want an error with %q", text, got, err, want)
			}
		}
	}
}
