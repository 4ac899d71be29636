package console

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// This file has the requests of the first release at the local socket, for programs that were
// written for it. The JSON API has all of them, and more.

// Messaging is what the master tells of its destinations, and does to them. Its errors say what was
// asked and why it was not done; ErrNotMaster on a slave.
type Messaging interface {
	Destinations() ([]Destination, error)
	Groups(ctx context.Context, queue string) ([]Group, error)
	Jobs(after JobPlace, n int) ([]Job, error)
	// Operate does one thing and tells, in a line, what has become of it.
	Operate(ctx context.Context, o Operation) (string, error)
}

// Managed is a Node that answers all requests of the first release.
type Managed interface {
	Node
	Messaging
}

// An Operation is one thing to be done to a queue or a job.
type Operation struct {
	Do    string    `json:"do"` // purge, delete, pause, resume, retry, drop-group, remove-job, move-job
	Queue string    `json:"queue,omitempty"`
	Group string    `json:"group,omitempty"` // of drop-group; empty: all
	Job   string    `json:"job,omitempty"`
	At    time.Time `json:"at,omitzero"` // of move-job
}

// jobsPage is how many jobs one answer has at most.
const jobsPageSize = 1000

func (s *Server) messagingRoutes(mux *http.ServeMux, m Messaging) {
	mux.HandleFunc("GET /destinations", func(w http.ResponseWriter, _ *http.Request) {
		list, err := m.Destinations()
		reply(w, list, err)
	})
	mux.HandleFunc("GET /groups", func(w http.ResponseWriter, r *http.Request) {
		list, err := m.Groups(r.Context(), r.FormValue("queue"))
		reply(w, list, err)
	})
	mux.HandleFunc("GET /jobs", func(w http.ResponseWriter, r *http.Request) {
		due, err := queryNumber(r, "due")
		id, errID := queryNumber(r, "id")
		if err = errors.Join(err, errID); err != nil {
			writeJSON(w, http.StatusBadRequest, errorResponse{err.Error()})
			return
		}
		list, err := m.Jobs(JobPlace{due, uint64(id)}, jobsPageSize)
		reply(w, list, err)
	})
	mux.HandleFunc("POST /operate", func(w http.ResponseWriter, r *http.Request) {
		var o Operation
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 64<<10)).Decode(&o); err != nil {
			writeJSON(w, http.StatusBadRequest, errorResponse{"body of /operate: " + err.Error()})
			return
		}
		summary, err := m.Operate(r.Context(), o)
		reply(w, operationResult{summary}, err)
	})
}

// number reads a number of a query, 0 if it is not there.
func queryNumber(r *http.Request, name string) (int64, error) {
	text := r.FormValue(name)
	if text == "" {
		return 0, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 {
		return 0, errors.New(name + " must be a number from 0, it was " + strconv.Quote(text))
	}
	return n, nil
}

// done is the answer to an Operation.
type operationResult struct {
	Done string `json:"done"`
}

func reply(w http.ResponseWriter, body any, err error) {
	if err != nil {
		writeJSON(w, http.StatusConflict, errorResponse{err.Error()})
		return
	}
	writeJSON(w, http.StatusOK, body)
}

// Destinations asks the master for all its destinations.
func (c *Client) Destinations(ctx context.Context) ([]Destination, error) {
	var list []Destination
	_, err := c.call(ctx, http.MethodGet, "/destinations", nil, &list)
	return list, err
}

// Groups asks for the message groups of a queue.
func (c *Client) Groups(ctx context.Context, queue string) ([]Group, error) {
	var list []Group
	_, err := c.call(ctx, http.MethodGet, "/groups?queue="+url.QueryEscape(queue), nil, &list)
	return list, err
}

// Jobs asks for the next jobs behind a place, in the order of their times; an empty answer is the end.
func (c *Client) Jobs(ctx context.Context, after JobPlace) ([]Job, error) {
	var list []Job
	_, err := c.call(ctx, http.MethodGet, "/jobs?due="+strconv.FormatInt(after.Due, 10)+"&id="+strconv.FormatUint(after.ID, 10), nil, &list)
	return list, err
}

// Operate has something done and returns, in a line, what has become of it.
func (c *Client) Operate(ctx context.Context, o Operation) (string, error) {
	var d operationResult
	_, err := c.call(ctx, http.MethodPost, "/operate", o, &d)
	return d.Done, err
}
