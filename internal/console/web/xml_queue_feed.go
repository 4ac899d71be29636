package web

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/codec/xstream"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
)

const (
	queueFeedPath = "/admin/queueBrowse/"
	feedPartBytes = 4 << 20 // a feed holds messages of about this size in memory at a time
)

// A messageFeed lists the messages of a queue, like ActiveMQ's QueueBrowseServlet.
type messageFeed struct {
	xmlWriter
	queue    message.Destination
	selector string
	path     string // of the request, for links
}

// A feedView is one format of a messageFeed.
type feedView struct {
	begin   func(*messageFeed)
	message func(*messageFeed, *message.Message)
	end     string
}

// viewOf returns the format that the parameters view and feedType select.
func viewOf(query url.Values) (feedView, error) {
	view, feedType := cmp.Or(query.Get("view"), "simple"), cmp.Or(query.Get("feedType"), "rss_2.0")
	switch {
	case query.Has("msgId"):
		return feedView{func(*messageFeed) {}, (*messageFeed).whole, ""}, nil
	case view == "simple":
		return feedView{(*messageFeed).beginList, (*messageFeed).id, "</messages>\n"}, nil
	case view == "xml":
		return feedView{(*messageFeed).beginList, (*messageFeed).whole, "</messages>\n"}, nil
	case view == "rss" && feedType == "rss_2.0":
		return feedView{(*messageFeed).beginRSS, (*messageFeed).rssItem, "</channel>\n</rss>\n"}, nil
	case view == "rss" && feedType == "atom_1.0":
		return feedView{(*messageFeed).beginAtom, (*messageFeed).atomEntry, "</feed>\n"}, nil
	}
	return feedView{}, fmt.Errorf("%w: view must be simple, xml or rss, and feedType must be rss_2.0 or atom_1.0", model.ErrBad)
}

func queueFeed(w http.ResponseWriter, r *http.Request) {
	if err := serveQueueFeed(w.(*budget.Exchange), r); err != nil {
		writeError(w, err)
	}
}

// serveQueueFeed streams a feed of any length. It returns an error only before the response has begun.
func serveQueueFeed(w *budget.Exchange, r *http.Request) error {
	s, query := model.From(r.Context()), r.URL.Query()
	view, err := viewOf(query)
	if err = cmp.Or(model.CheckQuery(r), err); err != nil {
		return err
	}
	b, err := s.Serving()
	if err != nil {
		return s.Elsewhere(err)
	}
	queue := message.Destination{Kind: message.Queue, Name: r.PathValue("name")}
	if _, exists := b.Destination(queue); !exists {
		queue.Name = strings.ReplaceAll(queue.Name, "/", ".")
	}
	q, left := master.Question{Selector: query.Get("selector")}, math.MaxInt
	if query.Has("msgId") {
		q, left = master.Question{ID: cmp.Or(query.Get("msgId"), "none"), Patient: true}, 1
	} else if n, err := strconv.Atoi(query.Get("maxMessages")); err == nil && n > 0 {
		left = n
	}
	part, err := readFeedPart(r.Context(), w, b, queue.Name, &q, left)
	switch {
	case err != nil:
		return err
	case q.ID != "" && len(part) == 0:
		return fmt.Errorf("%w: %v has no message %.200q", model.ErrMissing, queue, q.ID)
	}
	f := &messageFeed{newXMLWriter(w), queue, q.Selector, r.URL.EscapedPath()}
	view.begin(f)
	for {
		for _, m := range part {
			view.message(f, m)
		}
		if left -= len(part); left == 0 || q.After == "" {
			break
		}
		if part, err = readFeedPart(r.Context(), w, b, queue.Name, &q, left); err != nil {
			panic(http.ErrAbortHandler) // the client must not take the feed for complete
		}
	}
	_, _ = f.WriteString(view.end)
	_ = f.Flush() // an error means that the client has disconnected
	return nil
}

// readFeedPart returns the next messages with portable bodies, and advances q.After, which is empty at the end of the queue.
// As in ActiveMQ, a missing queue is empty.
func readFeedPart(ctx context.Context, w *budget.Exchange, b *master.Scope, queue string, q *master.Question, most int) (part []*message.Message, err error) {
	q.Most = min(most, model.LongestPage)
	err = w.Browse(func() (size int, _ error) {
		page, err := b.Browse(ctx, queue, *q)
		if err != nil && broker.KindOf(err) != broker.KindInvalidDestination {
			return 0, err
		}
		q.After = page.Next
		for _, seen := range page.Messages {
			m := payload.Portable(seen.Message)
			if part, size = append(part, m), size+m.Size(); size >= feedPartBytes {
				q.After = seen.Place
				break
			}
		}
		return size, nil
	})
	return part, err
}

func (f *messageFeed) beginList() {
	attributes := []any{"queue", f.queue.String()}
	if f.selector != "" {
		attributes = append(attributes, "selector", f.selector)
	}
	f.open("messages", attributes...)
}

// id has ActiveMQ's very bytes, because scripts search the lines of this view.
func (f *messageFeed) id(m *message.Message) {
	_, _ = f.WriteString("<message id='")
	f.escape(m.JMSMessageID())
	_, _ = f.WriteString("'/>\n")
}

const feedDescription = "This feed is auto-generated by Quorate"

func (f *messageFeed) title() {
	if f.selector == "" {
		f.text("title", f.queue.String())
	} else {
		f.text("title", f.queue.String(), " with selector: ", f.selector)
	}
}

func (f *messageFeed) link(m *message.Message) string {
	return f.path + "?msgId=" + strings.ReplaceAll(url.QueryEscape(m.JMSMessageID()), "%3A", ":")
}

// textOf returns the body of a text message. ActiveMQ's feeds have no other bodies.
func textOf(m *message.Message) string {
	if m.Format != message.Text {
		return ""
	}
	return model.Read(m).Text
}

const dublinCore = "http://purl.org/dc/elements/1.1/"

func (f *messageFeed) beginRSS() {
	_, _ = f.WriteString(xml.Header)
	f.open("rss", "xmlns:dc", dublinCore, "version", "2.0")
	f.open("channel")
	f.title()
	f.text("link", f.path)
	f.text("description", feedDescription)
}

func (f *messageFeed) rssItem(m *message.Message) {
	sent := time.UnixMilli(m.Timestamp).UTC()
	f.open("item")
	f.text("title", m.JMSMessageID())
	f.text("link", f.link(m))
	f.text("description", textOf(m))
	f.text("pubDate", sent.Format(http.TimeFormat))
	f.text("guid", f.link(m))
	f.text("dc:date", sent.Format(time.RFC3339))
	f.close("item")
}

func (f *messageFeed) beginAtom() {
	_, _ = f.WriteString(xml.Header)
	f.open("feed", "xmlns", "http://www.w3.org/2005/Atom", "xmlns:dc", dublinCore)
	f.title()
	f.empty("link", "rel", "alternate", "href", f.path)
	f.text("subtitle", feedDescription)
}

func (f *messageFeed) atomEntry(m *message.Message) {
	sent := time.UnixMilli(m.Timestamp).UTC().Format(time.RFC3339)
	f.open("entry")
	f.text("title", m.JMSMessageID())
	f.empty("link", "rel", "alternate", "href", f.link(m))
	f.text("id", f.link(m))
	f.text("updated", sent)
	f.text("published", sent)
	_, _ = f.WriteString(`<summary type="text">`)
	f.escape(textOf(m))
	f.close("summary")
	f.text("dc:date", sent)
	f.close("entry")
}

// whole writes the headers, the properties and the body of a message, with the names of ActiveMQ's Java fields.
func (f *messageFeed) whole(m *message.Message) {
	class := "org.apache.activemq.command." + payload.JavaClass(m)
	f.open(class)
	f.open("messageId")
	f.text("key", m.JMSMessageID())
	if producer, sequence, numbered := wire.ParseMessageID(m.JMSMessageID()); numbered {
		f.open("producerId")
		f.fields("connectionId", producer.ConnectionID, "sessionId", producer.SessionID, "value", producer.Value)
		f.close("producerId")
		f.fields("producerSequenceId", sequence)
	}
	f.close("messageId")
	f.destination("destination", m.Destination)
	f.destination("originalDestination", m.Original)
	f.destination("replyTo", m.ReplyTo)
	f.fields("expiration", m.Expiration, "timestamp", m.Timestamp, "brokerInTime", m.ReceivedAt(), "correlationId", m.CorrelationID, "persistent", m.Persistent,
		"type", m.Type, "priority", m.Priority, "groupID", m.GroupID, "groupSequence", m.GroupSeq, "userID", m.UserID)
	f.open("properties")
	for _, p := range payload.Properties(m) {
		if text, ok := xstream.Scalar(p.Value); ok {
			f.open("entry")
			f.text("string", p.Name)
			f.text(xstream.Of(p.Value).Name, text)
			f.close("entry")
		}
	}
	f.close("properties")
	if m.Format == message.Text {
		f.text("text", textOf(m))
	} else {
		f.content(m.Body)
	}
	f.close(class)
}

// fields writes an element for each value that is not empty. Its arguments alternate between names and values.
func (f *messageFeed) fields(pairs ...any) {
	for i := 0; i < len(pairs); i += 2 {
		if text := fmt.Sprint(pairs[i+1]); text != "" {
			f.text(pairs[i].(string), text)
		}
	}
}

func (f *messageFeed) destination(field string, d message.Destination) {
	if !d.IsZero() {
		f.open(field, "class", "org.apache.activemq.command."+payload.DestinationClass(d))
		f.text("string", d.Name)
		f.close(field)
	}
}

func (f *messageFeed) content(body []byte) {
	_, _ = f.WriteString("<content>\n<data>")
	data := base64.NewEncoder(base64.StdEncoding, f)
	_, _ = data.Write(body) // errors mean that the client has disconnected
	_ = data.Close()
	f.close("data")
	f.fields("offset", 0, "length", len(body))
	f.close("content")
}
