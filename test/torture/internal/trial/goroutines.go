package trial

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// maxGoroutines is the limit of goroutines in a node while the traffic is paused.
const maxGoroutines = 500

// checkGoroutines checks each node for leaked goroutines while the traffic is paused. Goroutines
// that leak from broken connections or from earlier terms as master would accumulate over the hours
// of a run.
func (r *trial) checkGoroutines(ctx context.Context) {
	for _, n := range r.world.Members() {
		count, err := goroutines(ctx, n)
		switch {
		case err != nil:
			r.logEvent("goroutines of %s: %v", n.Name, err)
		case count > maxGoroutines+4*r.Crowd:
			r.violation("%s has %d goroutines while idle", n.Name, count)
		}
	}
}

func goroutines(ctx context.Context, n *proc.Node) (count int, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	c := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(n.Dir, "quorate.sock"))
	}}}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://node/debug/pprof/goroutine?debug=1", nil)
	if err != nil {
		return 0, err
	}
	resp, err := c.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	_, err = fmt.Fscanf(resp.Body, "goroutine profile: total %d", &count)
	return count, err
}
