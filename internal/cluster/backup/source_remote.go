package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/storage/wal"
)

// A Remote is a Source that uses the HTTP API of a node.
type Remote struct {
	Client         *http.Client
	URL            string // base URL of the node, without a path
	User, Password string // empty if the node requires no login
}

// readTimeout is how long a node may pause in the middle of a response. Without it, a hung node or
// a broken network link would block the reader forever.
const readTimeout = time.Minute

var errReadTimeout = fmt.Errorf("received no data from the node for %v", readTimeout)

// A responseBody fails if a read takes longer than readTimeout.
type responseBody struct {
	io.ReadCloser
	ctx  context.Context
	stop context.CancelCauseFunc
}

// Read implements io.Reader.
func (b *responseBody) Read(p []byte) (int, error) {
	t := time.AfterFunc(readTimeout, func() { b.stop(errReadTimeout) })
	defer t.Stop()
	n, err := b.ReadCloser.Read(p)
	if err != nil && context.Cause(b.ctx) == errReadTimeout {
		err = errReadTimeout
	}
	return n, err
}

// Close implements io.Closer.
func (b *responseBody) Close() error {
	defer b.stop(nil)
	return b.ReadCloser.Close()
}

// get sends a request and returns the response body. It converts a status other than 2xx to an
// error.
func (r *Remote) get(ctx context.Context, method, path string) (io.ReadCloser, error) {
	return r.send(ctx, method, path, nil)
}

// send is like get for a request with a JSON body. The body may be nil.
func (r *Remote) send(ctx context.Context, method, path string, body io.Reader) (_ io.ReadCloser, err error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer func() {
		if err != nil {
			stop(nil)
		}
	}()
	req, err := http.NewRequestWithContext(ctx, method, r.URL+"/api/v1"+path, body)
	if err != nil {
		return nil, err
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if r.User != "" {
		req.SetBasicAuth(r.User, r.Password)
	}
	resp, err := r.Client.Do(req)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err // the caller knows the URL
	}
	if err != nil {
		return nil, err
	}
	if resp.StatusCode/100 == 2 {
		return &responseBody{resp.Body, ctx, stop}, nil
	}
	defer resp.Body.Close()
	var p struct {
		Error string `json:"error"`
	}
	if json.NewDecoder(io.LimitReader(resp.Body, 64<<10)).Decode(&p) != nil || p.Error == "" {
		p.Error = r.URL + " returned " + resp.Status
	}
	if resp.StatusCode == http.StatusGone {
		return nil, fmt.Errorf("%w (%s)", ErrCut, p.Error)
	}
	return nil, errors.New(p.Error)
}

// Ask sends an API request and decodes the JSON response into out.
func (r *Remote) Ask(ctx context.Context, method, path string, out any) error {
	body, err := r.get(ctx, method, path)
	if err != nil {
		return err
	}
	defer body.Close()
	return json.NewDecoder(body).Decode(out)
}

// Begin implements Source.
func (r *Remote) Begin(ctx context.Context) (s Shot, err error) {
	err = r.Ask(ctx, http.MethodPost, "/copies", &s)
	for _, f := range s.Files {
		if !plainName(f.Name) {
			return Shot{}, fmt.Errorf("%s lists the invalid file %q", r.URL, f.Name)
		}
	}
	return s, err
}

// Read implements Source.
func (r *Remote) Read(ctx context.Context, checkpointID, file string) (io.ReadCloser, error) {
	return r.get(ctx, http.MethodGet, "/copies/"+url.PathEscape(checkpointID)+"/"+url.PathEscape(file))
}

// End implements Source.
func (r *Remote) End(ctx context.Context, checkpointID string) error {
	body, err := r.get(ctx, http.MethodDelete, "/copies/"+url.PathEscape(checkpointID))
	if err != nil {
		return err
	}
	return body.Close()
}

// Log implements Source.
func (r *Remote) Log(ctx context.Context, from wal.Index, reader string) (p Part, err error) {
	query := url.Values{"from": {strconv.FormatUint(uint64(from), 10)}, "reader": {reader}}
	body, err := r.get(ctx, http.MethodGet, "/log?"+query.Encode())
	if err != nil {
		return p, err
	}
	defer body.Close()
	b, err := io.ReadAll(io.LimitReader(body, MaxPart))
	if err != nil {
		return p, err
	}
	return DecodePart(b)
}
