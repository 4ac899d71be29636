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

// This file implements the socket requests of the first release, for programs that still use them.
// The JSON API offers the same operations and more.

// Messaging lists and modifies the master's destinations. Its errors name the operation and the
// reason for the failure. On a slave, the methods return ErrNotMaster.
type Messaging interface {
	Destinations() ([]Destination, error)
	Groups(ctx context.Context, queue string) ([]Group, error)
	Jobs(after JobPlace, n int) ([]Job, error)
	// Operate performs one operation and returns a one-line summary of the result.
	Operate(ctx context.Context, o Operation) (string, error)
}

// Managed is a Node that supports all requests of the first release.
type Managed interface {
	Node
	Messaging
}

// An Operation is one action on a queue or a scheduled message.
type Operation struct {
	Do    string    `json:"do"` // purge, delete, pause, resume, retry, drop-group, remove-job, move-job
	Queue string    `json:"queue,omitempty"`
	Group string    `json:"group,omitempty"` // for drop-group; empty means all groups
	Job   string    `json:"job,omitempty"`
	At    time.Time `json:"at,omitzero"` // for move-job
}

// jobsPageSize is the maximum number of scheduled messages in one response.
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
		d := json.NewDecoder(http.MaxBytesReader(w, r.Body, 64<<10))
		d.DisallowUnknownFields() // the caller may have meant the field as a filter
		if err := d.Decode(&o); err != nil {
			writeJSON(w, http.StatusBadRequest, errorResponse{"invalid request body for /operate: " + err.Error()})
			return
		}
		if (o.Do == "purge" || o.Do == "delete" || o.Do == "retry") && (o.Group != "" || o.Job != "" || !o.At.IsZero()) {
			writeJSON(w, http.StatusBadRequest, errorResponse{o.Do + " affects the whole queue: omit the fields group, job and at"})
			return
		}
		summary, err := m.Operate(r.Context(), o)
		reply(w, operationResult{summary}, err)
	})
}

// queryNumber parses a non-negative query parameter. It returns 0 if the parameter is absent.
func queryNumber(r *http.Request, name string) (int64, error) {
	text := r.FormValue(name)
	if text == "" {
		return 0, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 {
		return 0, errors.New(name + " must be a non-negative integer, got " + strconv.Quote(text))
	}
	return n, nil
}

// operationResult is the response to an Operation.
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

// Destinations returns all destinations of the master.
func (c *Client) Destinations(ctx context.Context) ([]Destination, error) {
	var list []Destination
	_, err := c.call(ctx, http.MethodGet, "/destinations", nil, &list)
	return list, err
}

// Groups returns the message groups of a queue.
func (c *Client) Groups(ctx context.Context, queue string) ([]Group, error) {
	var list []Group
	_, err := c.call(ctx, http.MethodGet, "/groups?queue="+url.QueryEscape(queue), nil, &list)
	return list, err
}

// Jobs returns the next page of scheduled messages after the cursor, ordered by due time. An empty
// page marks the end of the list.
func (c *Client) Jobs(ctx context.Context, after JobPlace) ([]Job, error) {
	var list []Job
	_, err := c.call(ctx, http.MethodGet, "/jobs?due="+strconv.FormatInt(after.Due, 10)+"&id="+strconv.FormatUint(after.ID, 10), nil, &list)
	return list, err
}

// Operate performs an operation and returns a one-line summary of the result.
func (c *Client) Operate(ctx context.Context, o Operation) (string, error) {
	var d operationResult
	_, err := c.call(ctx, http.MethodPost, "/operate", o, &d)
	return d.Done, err
}
