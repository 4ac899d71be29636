package web

import (
	"bufio"
	"encoding/xml"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
)

// registerFeeds adds the XML feeds that monitoring tools read from ActiveMQ's web console.
func registerFeeds(mux *http.ServeMux) {
	mux.HandleFunc("GET /admin/xml/queues.jsp", func(w http.ResponseWriter, r *http.Request) { destinationsFeed(w, r, message.Queue) })
	mux.HandleFunc("GET /admin/xml/topics.jsp", func(w http.ResponseWriter, r *http.Request) { destinationsFeed(w, r, message.Topic) })
	mux.HandleFunc("GET /admin/xml/subscribers.jsp", subscribersFeed)
	mux.HandleFunc("GET "+queueFeedPath+"{name...}", queueFeed)
}

// isFeed reports whether a path is that of an XML feed.
func isFeed(path string) bool {
	return strings.HasPrefix(path, "/admin/xml/") || strings.HasPrefix(path, queueFeedPath)
}

// An xmlWriter writes a feed and escapes its values. It streams the output, because a feed may list
// 100,000 queues.
type xmlWriter struct {
	*bufio.Writer
}

func newXMLWriter(w http.ResponseWriter) xmlWriter {
	w.Header().Set("Content-Type", "text/xml; charset=utf-8")
	return xmlWriter{bufio.NewWriterSize(w, 64<<10)}
}

// escape writes XML-escaped text. Most names need no escaping and take the fast path.
func (e xmlWriter) escape(text string) {
	for i := range len(text) {
		if c := text[i]; c < ' ' || c > '~' || c == '"' || c == '\'' || c == '&' || c == '<' || c == '>' {
			_ = xml.EscapeText(e, []byte(text)) // the client may have disconnected
			return
		}
	}
	_, _ = e.WriteString(text)
}

// open writes a start tag. attrs alternates names and values; a value is a string, an int or a
// uint64.
func (e xmlWriter) open(name string, attrs ...any) {
	e.WriteByte('<')
	e.WriteString(name)
	for i := 0; i < len(attrs); i += 2 {
		e.WriteByte(' ')
		e.WriteString(attrs[i].(string))
		e.WriteString(`="`)
		switch v := attrs[i+1].(type) {
		case string:
			e.escape(v)
		case int:
			e.WriteString(strconv.Itoa(v))
		case uint64:
			e.WriteString(strconv.FormatUint(v, 10))
		}
		e.WriteByte('"')
	}
	e.WriteString(">\n")
}

func (e xmlWriter) close(name string) {
	e.WriteString("</")
	e.WriteString(name)
	e.WriteString(">\n")
}

func (e xmlWriter) empty(name string, attrs ...any) {
	e.open(name, attrs...)
	e.close(name)
}

func (e xmlWriter) text(name string, text ...string) {
	e.WriteByte('<')
	e.WriteString(name)
	e.WriteByte('>')
	for _, t := range text {
		e.escape(t)
	}
	e.close(name)
}

func destinationsFeed(w http.ResponseWriter, r *http.Request, kind message.Kind) {
	s := model.From(r.Context())
	b, err := s.Serving()
	if err != nil {
		writeError(w, s.Elsewhere(err))
		return
	}
	e := newXMLWriter(w)
	e.open(kind.String() + "s")
	b.Each(func(d *master.DestinationStats) {
		if d.Destination.Kind != kind || d.Durable != nil {
			return
		}
		e.open(kind.String(), "name", d.Destination.Name)
		e.empty("stats", "size", d.Pending, "consumerCount", d.Consumers+d.Durables, "enqueueCount", d.Enqueued, "dequeueCount", d.DequeueCount())
		if kind == message.Queue {
			e.open("feed")
			e.text("atom", "queueBrowse/", url.PathEscape(d.Destination.Name), "?view=rss&feedType=atom_1.0")
			e.text("rss", "queueBrowse/", url.PathEscape(d.Destination.Name), "?view=rss&feedType=rss_2.0")
			e.close("feed")
		}
		e.close(kind.String())
	})
	e.close(kind.String() + "s")
	_ = e.Flush()
}

func subscribersFeed(w http.ResponseWriter, r *http.Request) {
	s := model.From(r.Context())
	b, err := s.Serving()
	if err == nil {
		err = w.(*budget.Exchange).ReserveList(budget.Browse)
	}
	if err != nil {
		writeError(w, s.Elsewhere(err))
		return
	}
	e := newXMLWriter(w)
	e.open("subscribers")
	for _, d := range b.Destinations() {
		if d.Durable == nil {
			continue
		}
		active := "no"
		if d.Active {
			active = "yes"
		}
		e.open("subscriber", "clientId", d.Durable.Client, "subscriptionName", d.Durable.Name, "connectionId", d.Durable.Client,
			"destinationName", d.Durable.Topic, "selector", d.Durable.Selector, "active", active)
		e.empty("stats", "pendingQueueSize", d.Pending-min(uint64(d.InFlight), d.Pending), "dispatchedQueueSize", d.InFlight,
			"dispatchedCounter", d.Dispatched, "enqueueCounter", d.Enqueued, "dequeueCounter", d.DequeueCount())
		e.close("subscriber")
	}
	e.close("subscribers")
	_ = e.Flush()
}

func writeError(w http.ResponseWriter, err error) { http.Error(w, err.Error(), model.Status(err)) }
