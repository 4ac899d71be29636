package console

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"syscall"

	"github.com/quorate/quorate/internal/base/platform"
)

// ErrNotRunning is returned when no node is listening on the management socket.
var ErrNotRunning = errors.New("no node is running here")

// Client sends requests to a node over its management socket.
type Client struct {
	path string
	http *http.Client
}

// NewClient returns a client for the socket at path. The client does not connect until the first
// request.
func NewClient(path string) *Client {
	return &Client{path: path, http: &http.Client{Transport: &http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx, path) },
		DisableKeepAlives: true,
	}}}
}

// Status returns the node's status.
func (c *Client) Status(ctx context.Context) (Status, error) {
	var st Status
	_, err := c.call(ctx, http.MethodGet, "/status", nil, &st)
	return st, err
}

// Health reports whether the node is ready. A node that is not ready does not cause an error.
func (c *Client) Health(ctx context.Context) (Health, error) {
	var h Health
	code, err := c.call(ctx, http.MethodGet, "/health", nil, &h)
	if code == http.StatusServiceUnavailable {
		err = nil
	}
	return h, err
}

// Transfer asks the master to transfer leadership to the named member, or to the best slave if to
// is empty. It returns the node's status after the transfer.
func (c *Client) Transfer(ctx context.Context, to string) (Status, error) {
	var st Status
	_, err := c.call(ctx, http.MethodPost, "/transfer", transferRequest{to}, &st)
	return st, err
}

// Stop asks the node to shut down gracefully. It does not wait for the shutdown.
func (c *Client) Stop(ctx context.Context) error {
	_, err := c.call(ctx, http.MethodPost, "/stop", nil, nil)
	return err
}

// Ask sends a request to the JSON API or to Jolokia over the socket. If in is not nil, it is sent
// as the JSON body. The response is decoded into out.
func (c *Client) Ask(ctx context.Context, method, path string, in, out any) error {
	_, err := c.call(ctx, method, path, in, out)
	return err
}

// HTTP returns an HTTP client that sends every request to the socket, regardless of the host in the
// URL.
func (c *Client) HTTP() *http.Client { return c.http }

func (c *Client) call(ctx context.Context, method, path string, in, out any) (int, error) {
	var body io.Reader
	if in != nil {
		raw, err := json.Marshal(in)
		if err != nil {
			return 0, err
		}
		body = bytes.NewReader(raw)
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://node"+path, body)
	if err != nil {
		return 0, err
	}
	if in != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := c.http.Do(req)
	if errors.Is(err, fs.ErrNotExist) || platform.Is(err, syscall.ECONNREFUSED) {
		return 0, fmt.Errorf("%s: %w", c.path, ErrNotRunning)
	}
	if err != nil {
		return 0, fmt.Errorf("%s: %w", c.path, err)
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body) // no size limit, because a list of 100,000 queues takes 20 MB
	if err != nil {
		return resp.StatusCode, fmt.Errorf("%s: %w", c.path, err)
	}
	var p errorResponse
	if resp.StatusCode/100 != 2 && json.Unmarshal(raw, &p) == nil && p.Error != "" {
		return resp.StatusCode, errors.New(p.Error)
	}
	if resp.StatusCode == http.StatusNotFound && !json.Valid(raw) {
		return resp.StatusCode, fmt.Errorf("%s: the node runs an earlier version that does not support this command: restart the node with this version, or use the binary that the node runs", c.path)
	}
	if out != nil {
		d := json.NewDecoder(bytes.NewReader(raw))
		d.UseNumber() // a message property may be an integer too large for a float64
		if err := d.Decode(out); err != nil {
			return resp.StatusCode, fmt.Errorf("%s: decode response to %s: %w", c.path, path, err)
		}
	}
	if resp.StatusCode/100 == 2 {
		return resp.StatusCode, nil
	}
	return resp.StatusCode, fmt.Errorf("%s: %s: %s", c.path, path, resp.Status)
}
