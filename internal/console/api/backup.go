package api

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/storage/wal"
)

// rawBody marks a route whose response is a byte stream instead of JSON.
var rawBody any = new(struct{ _ int })

// backupRoutes are the routes that backups and standby sites use. Package backup defines the
// responses.
var backupRoutes = []route{
	{"POST", "/copies", "create a backup checkpoint, which is kept until it is deleted or has not been read for a minute", model.Admin, nil, nil, backup.Shot{}, beginCopy},
	{"GET", "/copies/{id}/{file}", "download a file of a checkpoint", model.Admin, nil, nil, rawBody, readCopy},
	{"POST", "/copies/{id}/verify", "verify every record of a checkpoint", model.Admin, nil, nil, backup.Verification{}, verifyCopy},
	{"DELETE", "/copies/{id}", "delete a checkpoint", model.Admin, nil, nil, nil, endCopy},
	{"GET", "/log", "read committed log entries", model.Admin, []parameter{{"from", "integer", "Index of the first entry."}, {"reader", "string", "Name of the reader. The node keeps the following entries for this reader for a day, within the size limit of the log."}}, nil, rawBody, readLog},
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
	s.ID += "~" + hex.EncodeToString([]byte(c.s.Status().Node))
	return s, nil
}

// splitCopyID parses the id of a checkpoint. The id names the member that has the checkpoint, because
// a load balancer passes each request of a backup to another node.
func splitCopyID(id string) (local, member string) {
	local, text, _ := strings.Cut(id, "~")
	name, err := hex.DecodeString(text)
	if err != nil {
		return id, ""
	}
	return local, string(name)
}

func (c *call) copyID() string {
	local, _ := splitCopyID(c.PathValue("id"))
	return local
}

func readCopy(c *call) (any, error) {
	from, err := c.s.Copies()
	if err != nil {
		return nil, err
	}
	return readerResult(from.Read(c.Context(), c.copyID(), c.PathValue("file")))
}

// readerResult converts a reader and an error to a route's result. On error it returns an untyped
// nil, so that the result is not treated as a partial success.
func readerResult(r io.ReadCloser, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	return r, nil
}

func verifyCopy(c *call) (any, error) {
	from, err := c.s.Copies()
	if err != nil {
		return nil, err
	}
	node, ok := from.(backup.Verifier)
	if !ok {
		return nil, errors.New("this node cannot verify a checkpoint")
	}
	v, err := node.Verify(c.Context(), c.copyID())
	if err != nil {
		return nil, err
	}
	return v, nil
}

func endCopy(c *call) (any, error) {
	from, err := c.s.Copies()
	if err != nil {
		return nil, err
	}
	return nil, from.End(c.Context(), c.copyID())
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

// streamBody copies r to the response until ctx ends, for example because the user is removed. If the copy
// fails, it aborts the connection, so that the client cannot mistake a truncated body for a complete one.
func streamBody(ctx context.Context, w http.ResponseWriter, r io.ReadCloser) {
	defer r.Close()
	w.Header().Set("Content-Type", "application/octet-stream")
	if _, err := io.Copy(&deadlineWriter{ctx, w, http.NewResponseController(w)}, struct{ io.Reader }{r}); err != nil {
		panic(http.ErrAbortHandler)
	}
}

// writeIdleTimeout is how long a client may stall while it downloads a file. The total time is
// unlimited.
const writeIdleTimeout = 5 * time.Minute

type deadlineWriter struct {
	ctx context.Context
	to  io.Writer
	c   *http.ResponseController
}

// Write implements io.Writer.
func (p *deadlineWriter) Write(b []byte) (int, error) {
	if err := p.ctx.Err(); err != nil {
		return 0, err
	}
	_ = p.c.SetWriteDeadline(time.Now().Add(writeIdleTimeout)) // the error is ignored, because all connections of a node support deadlines
	return p.to.Write(b)
}
