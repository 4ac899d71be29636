package effects

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"

	"github.com/quorate/quorate/internal/testkit/wire"
)

// stomp is a STOMP 1.2 client that waits for the answer to each frame.
type stomp struct {
	client  *client
	subs    sync.Map // *subscription by name
	answers chan error
	done    chan struct{}
	begun   bool // a transaction is open
}

func dialSTOMP(ctx context.Context, c *client, o options) (conversation, error) {
	s := &stomp{client: c, answers: make(chan error, 16), done: make(chan struct{})}
	go s.read()
	headers := []string{"accept-version", "1.2", "host", "test", "client-id", o["id"]}
	if o["user"] != "" {
		headers = append(headers, "login", o["user"], "passcode", o["password"])
	}
	if o["heartbeat"] != "" {
		headers = append(headers, "heart-beat", o["heartbeat"])
	}
	return s, s.do(ctx, "CONNECT", nil, headers...)
}

func (s *stomp) do(ctx context.Context, command string, body []byte, headers ...string) error {
	_, _ = s.client.socket.Write(wire.Append(nil, command, body, append(headers, "receipt", "r")...)) // the reader reports why the connection ended
	select {
	case err, open := <-s.answers:
		if !open {
			return io.EOF
		}
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *stomp) read() {
	defer close(s.done)
	defer close(s.answers)
	for r := bufio.NewReader(s.client.socket); ; {
		text, err := r.ReadString(0)
		if err != nil {
			return
		}
		head, body, _ := strings.Cut(strings.TrimLeft(text[:len(text)-1], "\n"), "\n\n")
		lines := strings.Split(head, "\n")
		fields := map[string]string{"body": body, "persistent": "false"}
		for _, line := range lines[1:] {
			name, value, _ := strings.Cut(line, ":")
			fields[name] = strings.ReplaceAll(value, `\c`, ":")
		}
		switch lines[0] {
		case "MESSAGE":
			s.deliver(fields)
		case "ERROR":
			fmt.Fprintln(&s.client.seen, text)
			s.answers <- fmt.Errorf("%s %s", fields["message"], body)
		default:
			s.answers <- nil
		}
	}
}

func (s *stomp) deliver(fields map[string]string) {
	sub, ok := s.subs.Load(fields["subscription"])
	if !ok || fields["browser"] == "end" {
		return
	}
	name := func(header string) string { return fields[header][strings.LastIndexByte(fields[header], '/')+1:] }
	expires, _ := strconv.ParseInt(fields["expires"], 10, 64) // 0 without the header
	fields["ttl"], fields["user"], fields["destination"], fields["original"] = remaining(expires), fields["JMSXUserID"], name("destination"), name("original-destination")
	sub.(*subscription).deliver(incoming{fields, func(ctx context.Context, accept bool) error {
		return s.do(ctx, map[bool]string{true: "ACK", false: "NACK"}[accept], nil, "id", fields["ack"])
	}})
}

func (s *stomp) send(ctx context.Context, m outgoing) error {
	headers := []string{"destination", "/" + m.to.kind + "/" + m.to.name, "persistent", strconv.FormatBool(m.persistent), "priority", strconv.Itoa(m.priority),
		"timestamp", strconv.FormatInt(m.sent.UnixMilli(), 10), "expires", strconv.FormatInt(max(m.expires.UnixMilli(), 0), 10)}
	for name, value := range m.properties {
		headers = append(headers, name, value)
	}
	if m.reply != "" {
		headers = append(headers, "reply-to", "/queue/"+m.reply)
	}
	if m.transacted {
		if !s.begun {
			if err := s.do(ctx, "BEGIN", nil, "transaction", "t"); err != nil {
				return err
			}
		}
		headers, s.begun = append(headers, "transaction", "t"), true
	}
	return s.do(ctx, "SEND", m.body, headers...)
}

func (s *stomp) subscribe(ctx context.Context, sub *subscription) error {
	headers := []string{"id", sub.name, "destination", "/" + sub.from.kind + "/" + sub.from.name, "ack", "client-individual"}
	for option, header := range map[string]string{"selector": "selector", "browser": "browser", "prefetch": "activemq.prefetchSize",
		"durable": "activemq.subscriptionName", "retroactive": "activemq.retroactive", "priority": "activemq.priority"} {
		if value := sub.options[option]; value != "" {
			headers = append(headers, header, value)
		}
	}
	s.subs.Store(sub.name, sub)
	return s.do(ctx, "SUBSCRIBE", nil, headers...)
}

func (s *stomp) close() {
	_ = s.do(context.Background(), "DISCONNECT", nil) // the connection may have ended already
	s.client.socket.Close()
	<-s.done
}
