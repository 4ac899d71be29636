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
	"net/url"
	"syscall"

	"github.com/quorate/quorate/internal/base/platform"
)

// ErrNotRunning is returned when no node is listening on the management socket.
var ErrNotRunning = errors.New("no node is running here")

// A Refusal is a node's answer to a request that has failed.
type Refusal struct {
	Status int             `json:"-"` // of HTTP
	Text   string          `json:"error"`
	Done   json.RawMessage `json:"done"` // the result up to the failure, if there is one
}

// Error implements error.
func (r *Refusal) Error() string { return r.Text }

// Client sends requests to a node over its management socket, or over its console port.
type Client struct {
	path string // of the socket, or the URL of the console port
	host string // of the console port; empty for a socket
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

// IsRemote reports whether the client uses a console port.
func (c *Client) IsRemote() bool { return c.host != "" }

// Host returns the host of a remote client's URL.
func (c *Client) Host() string { return c.host }

// String returns the path of the socket, or the URL.
func (c *Client) String() string { return c.path }

// Status returns the node's status. On a socket, the status has no alerts.
func (c *Client) Status(ctx context.Context) (Status, error) {
	var st Status
	err := c.getReport(ctx, "/api/v1/cluster", "", &st)
	if !c.IsRemote() {
		st.Alerts = nil
	}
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
	_, err := c.call(ctx, http.MethodPost, "/api/v1/cluster/transfer", map[string]string{"to": to}, &st)
	return st, err
}

// Stop asks the node to shut down gracefully. It does not wait for the shutdown.
func (c *Client) Stop(ctx context.Context) error {
	_, err := c.call(ctx, http.MethodPost, "/stop", nil, nil)
	return err
}

// Ask sends a request to the JSON API or to Jolokia. If in is not nil, it is sent
// as the JSON body, and a json.RawMessage is sent unchanged. The response is decoded into out.
// If out is an *io.ReadCloser, it receives the body instead, which the caller must close.
func (c *Client) Ask(ctx context.Context, method, path string, in, out any) error {
	_, err := c.call(ctx, method, path, in, out)
	return err
}

// HTTP returns an HTTP client that sends every request to the node, regardless of the host in the
// URL.
func (c *Client) HTTP() *http.Client { return c.http }

func (c *Client) send(ctx context.Context, method, path string, in any) (_ *http.Response, err error) {
	raw, encoded := in.(json.RawMessage)
	if in != nil && !encoded {
		if raw, err = json.Marshal(in); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://node"+path, bytes.NewReader(raw))
	if err != nil {
		return nil, err
	}
	if in != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := c.http.Do(req)
	if failed, ok := errors.AsType[*url.Error](err); ok && c.IsRemote() {
		err = failed.Err // its URL has a placeholder for the host
	} else if errors.Is(err, fs.ErrNotExist) || platform.Is(err, syscall.ECONNREFUSED) {
		err = ErrNotRunning
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.path, err)
	}
	return resp, nil
}

// receive returns the body of a response, or the Refusal in it.
func (c *Client) receive(resp *http.Response) ([]byte, error) {
	raw, err := io.ReadAll(resp.Body) // no size limit, because a list of 100,000 queues takes 20 MB
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.path, err)
	}
	refusal := &Refusal{Status: resp.StatusCode}
	if resp.StatusCode/100 != 2 && json.Unmarshal(raw, refusal) == nil && refusal.Text != "" {
		return nil, refusal
	}
	if resp.StatusCode == http.StatusNotFound && !json.Valid(raw) {
		refusal.Text = c.path + ": the node runs an earlier version that does not support this command: restart the node with this version, or use the binary that the node runs"
		return nil, refusal
	}
	return raw, nil
}

func (c *Client) call(ctx context.Context, method, path string, in, out any) (int, error) {
	resp, err := c.send(ctx, method, path, in)
	if err != nil {
		return 0, err
	}
	if stream, ok := out.(*io.ReadCloser); ok && resp.StatusCode == http.StatusOK {
		*stream = resp.Body
		return resp.StatusCode, nil
	}
	defer resp.Body.Close()
	raw, err := c.receive(resp)
	if err != nil {
		return resp.StatusCode, err
	}
	if out != nil && resp.StatusCode != http.StatusNoContent {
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
