package web

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/text/encoding/ianaindex"
	"golang.org/x/text/encoding/unicode"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/codec/payload"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/access"
	"github.com/quorate/quorate/internal/security/webaccess"
)

const (
	messagesPath    = "/api/message"
	severalNames    = ",*>" // the characters of lists and wildcards
	maxReadTimeout  = 20 * time.Second
	abandonDelay    = 5 * time.Second // a blocked send ends this long after its client has disconnected
	defaultPriority = 5               // ActiveMQ's default for messages sent over HTTP; other protocols use 4
)

// isGatewayRequest reports whether a request is for /api/message.
func isGatewayRequest(r *http.Request) bool {
	return r.URL.Path == messagesPath || strings.HasPrefix(r.URL.Path, messagesPath+"/")
}

// A gateway sends and receives messages over HTTP, like ActiveMQ's MessageServlet.
type gateway struct {
	readers  readers
	guard    func() *access.Guard        // the broker's users
	patterns func() []webaccess.PathSpec // if there are any, a request must name one destination, in its path
}

func newGateway(patterns func() []webaccess.PathSpec, guard func() *access.Guard) http.Handler {
	return &gateway{patterns: patterns, guard: guard, readers: readers{all: map[readerKey]*reader{}}}
}

// ServeHTTP implements http.Handler.
func (g *gateway) ServeHTTP(client http.ResponseWriter, r *http.Request) {
	w, s := client.(*budget.Exchange), model.From(r.Context())
	switch err := s.Attempt(messageAction(r), r.URL.Path, func() error { return g.serve(w, r, s) }); {
	case errors.Is(err, broker.ErrTokenExpired):
		challenge(w, r, err)
	case err != nil:
		http.Error(w, err.Error(), model.Status(err))
	}
}

func (g *gateway) serve(w *budget.Exchange, r *http.Request, s *model.Session) error {
	var err error
	switch {
	case s.User.Foreign != nil:
		err = s.User.Foreign
	case !s.User.Client:
		err = s.May(model.Operator, "send and receive messages")
	}
	if err = cmp.Or(err, model.CheckQuery(r)); err == nil {
		session := sessionOf(w, r)
		switch r.Method {
		case http.MethodPost, http.MethodPut:
			err = g.post(w, r, s)
		case http.MethodGet, http.MethodDelete:
			err = g.get(w, r, s, session)
		default:
			w.Header().Set("Allow", "GET, POST, PUT, DELETE")
			http.Error(w, "method not allowed: use GET or DELETE to receive a message, and POST to send one", http.StatusMethodNotAllowed)
		}
	}
	return err
}

func nameInPath(path string) string {
	return strings.TrimSpace(strings.ReplaceAll(strings.Trim(strings.TrimPrefix(path, messagesPath), "/"), "/", "."))
}

// destination parses the destination of a request. A name without a type is a topic. b may be nil.
func (g *gateway) destination(r *http.Request, b *master.Scope) (message.Destination, error) {
	name := cmp.Or(r.FormValue("destination"), nameInPath(r.URL.Path))
	patterns, separators, respelled := g.patterns(), "", false
	if b != nil {
		separators = strings.NewReplacer(".", "", "/", "").Replace(b.PathSeparators())
		changes := func(element string) bool { return element == "" || element != strings.TrimSpace(element) }
		respelled = strings.Contains(b.PathSeparators(), ".") && slices.ContainsFunc(strings.Split(name, "."), changes) // the broker reads a..b as a.b
	}
	for _, p := range patterns {
		if strings.ContainsAny(strings.TrimPrefix(string(p), messagesPath), separators) {
			return message.Destination{}, fmt.Errorf("%w: the pattern %s in jetty.xml contains the broker's pathSeparator: write it with dots", model.ErrForbidden, p)
		}
	}
	if len(patterns) > 0 && (name != nameInPath(r.URL.Path) || respelled || strings.ContainsAny(name, severalNames+separators)) {
		return message.Destination{}, fmt.Errorf("%w: jetty.xml restricts single destinations, so use %s/NAME, without a list, a wildcard, the broker's pathSeparator or the parameter destination", model.ErrForbidden, messagesPath)
	}
	if strings.Contains(name, "?consumer.") {
		return message.Destination{}, fmt.Errorf("%w: destination %q has options, which HTTP does not support: remove them", model.ErrBad, name)
	}
	prefix, rest, typed := strings.Cut(name, "://")
	d := message.Destination{Kind: message.Topic, Name: name}
	switch {
	case typed && (prefix == "queue" || prefix == "channel"):
		d = message.Destination{Kind: message.Queue, Name: rest}
	case typed && prefix == "topic":
		d.Name = rest
	case typed:
		return d, fmt.Errorf("%w: destination %q must have the form queue://NAME or topic://NAME", model.ErrBad, name)
	case r.FormValue("type") != "" && !strings.EqualFold(r.FormValue("type"), "topic"):
		d.Kind = message.Queue
	}
	if d.Name = strings.Clone(strings.TrimSpace(d.Name)); d.Name == "" { // no limit counts the rest of the request
		return d, fmt.Errorf("%w: missing destination: use %s/NAME?type=queue", model.ErrBad, messagesPath)
	}
	return d, nil
}

// post sends a message, or closes the reader of a client id if action=unsubscribe.
func (g *gateway) post(w *budget.Exchange, r *http.Request, s *model.Session) error {
	b, err := s.Serving()
	if err != nil {
		return s.Elsewhere(err)
	}
	limit := b.Budget().LargestMessage()
	if r.ContentLength > limit {
		return fmt.Errorf("%w: the body has %d bytes: at most %d are allowed", model.ErrBad, r.ContentLength, limit)
	}
	r.Body = http.MaxBytesReader(w, r.Body, limit)
	body, err := postedBody(r, limit)
	if err == nil {
		err = skipBody(r)
	}
	if err != nil {
		w.Refuse(limit)
		return err
	}
	if r.FormValue("action") == "unsubscribe" && r.FormValue("clientId") != "" {
		key := keyOf(s, r.FormValue("clientId"))
		g.readers.unsubscribe(key)
		_, err := b.PollerWasInterrupted(key.String()) // the client no longer needs to learn that
		return err
	}
	to, err := g.destination(r, b)
	if err != nil {
		return err
	}
	m := &message.Message{Destination: to, Format: message.Text, Body: body, Persistent: true, Priority: defaultPriority, Timestamp: s.Now().UnixMilli()}
	if err := setHeaders(m, r); err != nil {
		return err
	}
	if broker.IsRequest(to) && !m.ReplyTo.IsZero() && len(g.patterns()) > 0 { // the answer could reach any destination
		if err := s.May(model.Admin, "request a reply while jetty.xml restricts single destinations"); err != nil {
			return err
		}
	}
	webaccess.RequestOf(r.Context()).Destination = strings.Map(func(c rune) rune {
		if strings.ContainsRune(b.PathSeparators(), c) {
			return '.'
		}
		return c
	}, to.Name)
	id, err := g.send(r, s, m)
	if err != nil {
		return err
	}
	w.Header()["messageID"] = []string{id}
	_, _ = io.WriteString(w, "Message sent") // an error means that the client has disconnected
	return nil
}

// send sends a message. A user of the broker sends through an ordinary connection, so that the
// user's permissions apply.
func (g *gateway) send(r *http.Request, s *model.Session, m *message.Message) (string, error) {
	if !s.User.OfBroker {
		return s.SendAsClient(r.Context(), m)
	}
	if b, err := s.Serving(); err == nil && b.ResetsStatistics(m) {
		if err := s.May(model.Operator, "reset statistics"); err != nil {
			return "", err
		}
	}
	c := newReader()
	if err := c.connect(s); err != nil {
		return "", err
	}
	defer c.conn.Close()
	// A blocked send occupies one of the port's connections. The delay is for clients that close without reading the response.
	defer timing.AfterGrace(r.Context(), abandonDelay, c.conn.Close)()
	c.conn.AddProducer(c.conn.Info().ID+":1:1", message.Destination{}) // anonymous, as in ActiveMQ
	m.ID = c.conn.Info().ID + ":1:1:1"
	confirmed := make(chan error, 1)
	if err := c.conn.Send(broker.Producer{}, m, nil, func(err error) { confirmed <- err }); err != nil {
		return "", c.explain(err)
	}
	select {
	case err := <-confirmed:
		return m.ID, err
	case <-c.closed:
		return "", broker.ErrUnknown
	}
}

// postedBody returns the message text: the file or field "body" of the form or URL if there is one,
// and otherwise the request body. allowance limits the bytes of its texts in UTF-8.
func postedBody(r *http.Request, allowance int64) ([]byte, error) {
	contentType := r.Header.Get("Content-Type")
	kind, _, _ := mime.ParseMediaType(contentType)
	switch kind {
	case "application/x-www-form-urlencoded":
		if err := model.ParseForm(r); err != nil {
			return nil, err
		}
		query := r.URL.Query() // its values are in UTF-8, and precede those of the form
		for name, values := range r.Form {
			if !query.Has(name) {
				text, err := toUTF8([]byte(values[0]), contentType, &allowance)
				if err != nil {
					return nil, err
				}
				values[0] = string(text)
			}
		}
		return []byte(r.Form.Get("body")), nil
	case "multipart/form-data":
		if err := r.ParseMultipartForm(allowance); err != nil {
			return nil, fmt.Errorf("%w: invalid form: %w", model.ErrBad, err)
		}
		for name, files := range r.MultipartForm.File {
			if name != "body" || len(files) > 1 {
				return nil, fmt.Errorf("%w: the field %.100q has a file that the message cannot contain: send one file, in the field body", model.ErrBad, name)
			}
		}
		if file, part, err := r.FormFile("body"); err == nil {
			defer file.Close()
			body, err := io.ReadAll(file)
			if err != nil {
				return nil, err
			}
			return toUTF8(body, part.Header.Get("Content-Type"), &allowance)
		}
		return []byte(r.FormValue("body")), nil
	}
	if r.URL.Query().Has("body") {
		return []byte(r.URL.Query().Get("body")), nil
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, fmt.Errorf("%w: read request body: %w", model.ErrBad, err)
	}
	return toUTF8(body, contentType, &allowance)
}

// skipBody reads the rest of a request's body, because the server detects a disconnect only after its end.
func skipBody(r *http.Request) error {
	if _, err := io.Copy(io.Discard, r.Body); err != nil {
		return fmt.Errorf("%w: read request body: %w", model.ErrBad, err)
	}
	return nil
}

// toUTF8 decodes a text from the charset of its content type. Without a known charset, or with UTF-8,
// the bytes stay unchanged. Decoding can triple the size, so toUTF8 subtracts the new size from allowance.
func toUTF8(text []byte, contentType string, allowance *int64) ([]byte, error) {
	_, parameters, _ := mime.ParseMediaType(contentType)
	name := parameters["charset"]
	charset, _ := ianaindex.IANA.Encoding(name) // nil if it is missing or unknown
	if charset == nil || charset == unicode.UTF8 {
		return text, nil
	}
	decoded, err := io.ReadAll(io.LimitReader(charset.NewDecoder().Reader(bytes.NewReader(text)), *allowance+1))
	if err != nil {
		return nil, fmt.Errorf("%w: decode the text from %s: %w", model.ErrBad, name, err)
	}
	if *allowance -= int64(len(decoded)); *allowance < 0 {
		return nil, fmt.Errorf("%w: in UTF-8, the text exceeds the size limit for a message", model.ErrBad)
	}
	if valid, _, replaced := bytes.Cut(decoded, []byte("\ufffd")); replaced {
		line := 1 + bytes.Count(valid, []byte("\n"))
		return nil, fmt.Errorf("%w: line %d of the text is not in %s: name its real charset in Content-Type", model.ErrBad, line, name)
	}
	return decoded, nil
}

// setHeaders sets the headers and properties of a message from the request's parameters.
func setHeaders(m *message.Message, r *http.Request) error {
	if r.Form == nil {
		if err := r.ParseForm(); err != nil {
			return fmt.Errorf("%w: %w", model.ErrBad, err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.Form)) {
		// As in ActiveMQ, a repeated header has its first value, and a repeated property is omitted.
		if slices.Contains([]string{"destination", "type", "body"}, name) || len(r.Form[name]) > 1 && !strings.HasPrefix(name, "JMS") {
			continue
		}
		name, value := strings.Clone(name), strings.Clone(r.Form.Get(name)) // no limit counts the rest of the request
		if name == "timeToLive" {                                           // ActiveMQ applies this name only in sendTextMessage
			m.Properties = append(m.Properties, message.Property{Name: name, Value: value})
		} else if err := model.SetHeader(m, name, value); err != nil {
			return err
		}
	}
	return nil
}

// get receives one message. It acknowledges the message only after writing it to the client.
func (g *gateway) get(w *budget.Exchange, r *http.Request, s *model.Session, session httpSession) error {
	b, elsewhere := s.Serving()
	from, err := g.destination(r, b)
	if err != nil {
		return err
	} else if elsewhere != nil {
		return s.Elsewhere(elsewhere)
	}
	if err := skipBody(r); err != nil {
		return err
	}
	wait := maxReadTimeout
	if text := r.FormValue("readTimeout"); text != "" {
		ms, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return fmt.Errorf("%w: readTimeout=%q must be a number of milliseconds", model.ErrBad, text)
		}
		if d := time.Duration(ms) * time.Millisecond; ms >= 0 && ms <= maxReadTimeout.Milliseconds() {
			wait = d
		}
	}
	grant, expires, err := g.grantOf(r, &s.User)
	if err != nil {
		return err
	}
	subKey, oneShot := subscriptionKey{from, r.Header.Get("selector")}, strings.EqualFold(r.FormValue("oneShot"), "true")
	key := keyOf(s, strings.Clone(r.FormValue("clientId")))
	if key.client == "" && session.keeps(subKey, oneShot) {
		key.session, key.subscription = session.id, subKey
	}
	c, release, err := g.readers.acquire(s, key, grant, session.isNew)
	if err != nil {
		return err
	}
	c.expireAt(expires)
	served, answered := false, func() {}
	defer func() {
		if !served || oneShot {
			c.closeSubscription(subKey)
		}
		release(len(c.subs) > 0)
		answered()
	}()
	if key.lasts() && subKey.hasTopic() {
		if err := c.joinTopics(b, key, !oneShot); err != nil {
			return err
		}
	}
	d, err := c.receive(r.Context(), subKey, s.Now(), wait)
	if d != nil || errors.Is(context.Cause(r.Context()), model.ErrForbidden) {
		if err := webaccess.RequestOf(r.Context()).Lapsed(); err != nil {
			c.abandon(subKey, d)
			served = true // the user may return with another password
			return err
		}
	}
	written := false
	if d != nil && r.Context().Err() == nil {
		memory := w.Respond(budget.Convert)
		var m *message.Message
		if m, err = new(payload.Form).Convert(memory, d.Message); err == nil {
			written, err = true, writeBody(w, r, responseOf(w, r, d, m), func() { answered = g.readers.beginAnswer(key) })
		}
		memory.Release()
	}
	switch disconnected := !written && r.Context().Err() != nil || d != nil && err != nil; {
	case disconnected:
		c.abandon(subKey, d)
		if served = true; !written { // the client may have closed only its sending side, and would take 200 for an empty message
			w.WriteHeader(http.StatusNoContent)
		}
		return nil
	case err != nil:
		return c.explain(err)
	case d == nil:
		served = true
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	confirmed := make(chan error, 1)
	d.Sub.Ack(d, false, nil, func(err error) { confirmed <- err })
	select {
	case err := <-confirmed:
		served = err == nil
	case <-c.closed:
	}
	return nil
}

// writeBody writes a response's body, and calls completing just before the last byte. Until then, a disconnect is an error.
// Afterwards the client may close because it has the message.
func writeBody(w http.ResponseWriter, r *http.Request, body []byte, completing func()) error {
	last := max(len(body)-1, 0)
	_, err := w.Write(body[:last])
	if err = cmp.Or(err, r.Context().Err()); err != nil {
		return err
	}
	completing()
	_, err = w.Write(body[last:])
	return cmp.Or(err, http.NewResponseController(w).Flush())
}

// responseOf sets the headers for a delivery, whose converted message is m, and returns the body.
func responseOf(w http.ResponseWriter, r *http.Request, d *broker.Delivery, m *message.Message) []byte {
	body, h := m.Body, w.Header()
	kind := "text/plain; charset=utf-8"
	binary := len(body) > 0 && (m.Format != message.Text && m.Format != message.Bytes || !utf8.Valid(body))
	switch {
	case binary: // the request consumes the message, so return its raw bytes
		kind = "application/octet-stream"
	case strings.EqualFold(r.FormValue("xml"), "true"), bytes.HasPrefix(body, []byte("<")):
		kind = "application/xml; charset=utf-8"
	case strings.EqualFold(r.FormValue("json"), "true"):
		kind = "application/json"
	}
	h.Set("Content-Type", kind)
	to, _ := d.Addresses()
	h["destination"], h["id"] = headerValue(to.String()), headerValue(m.JMSMessageID())
	for _, p := range payload.Properties(m) {
		if mayBeHeader(p.Name) {
			h[p.Name] = headerValue(fmt.Sprint(p.Value))
		}
	}
	if d.Redelivered {
		h["JMSRedelivered"] = []string{"true"}
	}
	if !binary {
		body = body[len(xmlDeclaration.Find(body)):]
	}
	h.Set("Content-Length", strconv.Itoa(len(body))) // the response must be complete before the acknowledgement
	return body
}

// headerValue replaces control characters with spaces. A client would reject the response, and so lose the
// message [RFC 9110 5.5].
func headerValue(text string) []string {
	value := []byte(text)
	for i, c := range value {
		if c < ' ' && c != '\t' || c == 0x7F {
			value[i] = ' '
		}
	}
	return []string{string(value)}
}

// xmlDeclaration matches the declaration that a response omits, because its encoding may differ from
// the response's [XML 1.0 2.8].
var xmlDeclaration = regexp.MustCompile(`^<\?xml\s[^<>]*\?>`)

// reservedHeaders lists the header names without a hyphen that a property must not set. Browsers,
// proxies or the gateway's clients act on them.
var reservedHeaders = []string{"accept", "age", "allow", "authorization", "connection", "cookie", "date", "destination", "etag", "expect", "expires", "forwarded", "from", "host", "id",
	"link", "location", "origin", "pragma", "range", "referer", "refresh", "server", "sourcemap", "te", "trailer", "upgrade", "vary", "via", "warning"}

// mayBeHeader reports whether a message property may be returned as a response header. The check is
// needed because the producer chose the property's name, which is therefore untrusted.
func mayBeHeader(name string) bool {
	return name != message.BrokerPath && !strings.Contains(name, "-") && !slices.Contains(reservedHeaders, strings.ToLower(name))
}
