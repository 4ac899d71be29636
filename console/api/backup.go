package api

import (
	"bytes"
	"io"
	"net/http"
	"time"

	"github.com/quorate/quorate/backup"
	"github.com/quorate/quorate/console/model"
	"github.com/quorate/quorate/wal"
)

// raw stands in the table of routes for an answer that is no JSON.
var rawBody any = new(struct{ _ int })

// copying has the routes by which a node is copied. Package backup says what the answers mean.
var backupRoutes = []route{
	{"POST", "/copies", "copy the store: make a checkpoint, which stays until it is deleted or a minute after it was read last", model.Admin, nil, nil, backup.Shot{}, beginCopy},
	{"GET", "/copies/{id}/{file}", "read a file of a checkpoint", model.Admin, nil, nil, rawBody, readCopy},
	{"DELETE", "/copies/{id}", "give up a checkpoint", model.Admin, nil, nil, nil, endCopy},
	{"GET", "/log", "read committed entries of the log", model.Admin, []parameter{{"from", "integer", "the first of them"}, {"reader", "string", "who will come for the next ones, which are kept for a day as far as the log may grow"}}, nil, rawBody, readLog},
}

func beginCopy(c *call) (any, error) {
	var s backup.Shot
	err := c.s.BeginCopy(func(from backup.Source) (err error) {
		s, err = from.Begin(c.Context())
		return err
	})
	if err != nil {
		return nil, err
	}
	return s, nil
}

func readCopy(c *call) (any, error) {
	from, err := c.s.Copies()
	if err != nil {
		return nil, err
	}
	return readerResult(from.Read(c.Context(), c.PathValue("id"), c.PathValue("file")))
}

// opened keeps a nil of a type from being an answer.
func readerResult(r io.ReadCloser, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	return r, nil
}

func endCopy(c *call) (any, error) {
	from, err := c.s.Copies()
	if err != nil {
		return nil, err
	}
	return nil, from.End(c.Context(), c.PathValue("id"))
}

func readLog(c *call) (any, error) {
	from, err := c.s.Copies()
	if err != nil {
		return nil, err
	}
	first, err := c.number("from", 1<<62)
	if err != nil {
		return nil, err
	}
	part, err := from.Log(c.Context(), wal.Index(first), c.FormValue("reader"))
	if err != nil {
		return nil, err
	}
	return io.NopCloser(bytes.NewReader(part.Append(nil))), nil
}

// pour answers with the bytes of r. Where they end too early the connection breaks, so that
// nobody takes them for all.
func streamBody(w http.ResponseWriter, r io.ReadCloser) {
	defer r.Close()
	w.Header().Set("Content-Type", "application/octet-stream")
	if _, err := io.Copy(&deadlineWriter{w, http.NewResponseController(w)}, struct{ io.Reader }{r}); err != nil {
		panic(http.ErrAbortHandler)
	}
}

// patience is how long a client may read nothing of a file. It may take all of it as long as it likes.
const writeIdleTimeout = 5 * time.Minute

type deadlineWriter struct {
	to io.Writer
	c  *http.ResponseController
}

// Write implements io.Writer.
func (p *deadlineWriter) Write(b []byte) (int, error) {
	_ = p.c.SetWriteDeadline(time.Now().Add(writeIdleTimeout)) // which each connection of a node has
	return p.to.Write(b)
}
