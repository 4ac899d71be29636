package api

import (
	"bufio"
	"encoding/json"
	"net/http"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/messagejson"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/security/webaccess"
)

// TapHeartbeat is the longest time between two lines of a tap whose master is running.
const TapHeartbeat = 2 * time.Second

var tapRoutes = []route{
	{"GET", "/queues/{name}/tap", "follow the messages that enter a queue, as JSON lines, until the master changes", model.Monitor, []parameter{selectorParameter}, nil, TapEvent{}, tap},
}

// A TapEvent is one line of a tap. A line without fields shows that the master is still running.
type TapEvent struct {
	Master  string   `json:"master,omitzero"`  // in the first line: the node that has opened the tap
	Missing bool     `json:"missing,omitzero"` // in the first line: the queue does not exist yet
	Message *Message `json:"message,omitzero"` // its body is cut if a consumer was faster than a read from the store
	Skipped int      `json:"skipped,omitzero"` // messages that arrived while the reader was behind, whether they match the selector or not
	Error   string   `json:"error,omitzero"`   // in the last line: why the tap ends
}

func tap(c *call) (any, error) {
	b, err := c.broker()
	if err != nil {
		return nil, err
	}
	t, err := b.Tap(c.PathValue("name"), c.FormValue("selector"))
	if err != nil {
		return nil, err
	}
	defer t.Close()
	c.w.Header().Set("Content-Type", "application/jsonl")
	s := tapStream{c, t, bufio.NewWriterSize(&deadlineWriter{c.Context(), c.w, http.NewResponseController(c.w)}, writeBuffer)}
	_, exists := b.Destination(c.destination())
	err = s.flush(TapEvent{Master: c.s.Status().Node, Missing: !exists})
	for err == nil {
		err = s.next()
	}
	_ = s.flush(TapEvent{Error: err.Error()}) // fails if the reader has left
	return streamed{}, nil
}

// A tapStream writes the events of a tap. Its writer keeps the first error, which flush returns.
type tapStream struct {
	*call
	tap *master.Tap
	out *bufio.Writer
}

// next writes the next messages, or a heartbeat.
func (s *tapStream) next() error {
	arrivals, skipped, err := s.tap.Next(s.Context(), TapHeartbeat)
	if err != nil {
		return err
	}
	if err := s.readmit(); err != nil {
		return err
	}
	for _, a := range arrivals {
		if err := s.write(a); err != nil {
			return err
		}
	}
	if len(arrivals) > 0 && skipped == 0 {
		return s.flush()
	}
	return s.flush(TapEvent{Skipped: skipped})
}

// readmit checks that the user may still browse the queue.
func (s *tapStream) readmit() error {
	if recheck := webaccess.RequestOf(s.Context()).Recheck; recheck != nil {
		if err := recheck(); err != nil {
			return err
		}
	}
	b, err := s.broker()
	if err != nil {
		return err
	}
	return b.MayRead(s.destination())
}

// write writes one message. Only a message that may need much memory waits for the node's budget.
func (s *tapStream) write(a master.Arrival) error {
	var m Message
	convert := func() (int, error) {
		a = a.Load(s.Context())
		if m = messagejson.Of(a.Message); a.Bare {
			m.Body, m.Exact = messagejson.Body{Kind: m.Body.Kind, Cut: true}, messagejson.Exact{}
		}
		return m.Memory(), nil
	}
	if isSmall := !a.Bare && !a.Message.Wire.Essential() && model.Memory(a.Message) <= smallForm; isSmall {
		_, _ = convert()
	} else {
		defer s.w.Respond(budget.Browse) // releases the memory
		if err := s.w.Browse(convert); err != nil {
			return err
		}
	}
	_, _ = s.out.WriteString(`{"message":`)
	if err := m.Write(s.out); err != nil {
		return err
	}
	_, err := s.out.WriteString("}\n")
	return err
}

// smallForm is the memory that a tap may use for the JSON form of a message without a reservation.
const smallForm = 1 << 20

// flush writes events, and sends all that is buffered.
func (s *tapStream) flush(events ...TapEvent) error {
	for _, e := range events {
		if err := json.NewEncoder(s.out).Encode(e); err != nil {
			return err
		}
	}
	if err := s.out.Flush(); err != nil {
		return err
	}
	return http.NewResponseController(s.w).Flush()
}
