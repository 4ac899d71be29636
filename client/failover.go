package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
)

// stagger is how long a connection attempt runs before the next address is tried in parallel.
const stagger = 200 * time.Millisecond

// connect tries all addresses for the given number of rounds. A negative number means no limit.
func (c *Client) connect(ctx context.Context, rounds int, startup bool) (*connection, error) {
	delay := c.target.InitialDelay
	var last error
	for round := 0; rounds < 0 || round < rounds; round++ {
		if round > 0 {
			if err := timing.Sleep(ctx, delay); err != nil {
				return nil, errors.Join(err, last)
			}
			delay = c.target.nextDelay(delay)
		}
		l, err := c.anyAddress(ctx)
		if err == nil {
			return l, nil
		}
		if _, refused := errors.AsType[*ServerError](err); startup && refused {
			return nil, err
		}
		if ctx.Err() != nil {
			return nil, errors.Join(ctx.Err(), last)
		}
		last = err
		if c.opt.Failed != nil {
			c.opt.Failed(err)
		}
	}
	if last == nil {
		last = errors.New("reconnecting is disabled: use a failover:(…) URL to enable it")
	}
	return nil, last
}

// anyAddress returns a connection to the first address that accepts the client. It tries the next
// address as soon as an attempt fails, or after stagger.
func (c *Client) anyAddress(ctx context.Context) (*connection, error) {
	addrs := c.target.Order()
	ctx, cancel := context.WithCancel(ctx)
	type result struct {
		l   *connection
		err error
	}
	results := make(chan result)
	running, winner := 0, (*connection)(nil)
	var errs []error
	take := func(r result) {
		running--
		switch {
		case r.err != nil:
			errs = append(errs, r.err)
		case winner == nil:
			winner = r.l
			cancel()
		default:
			r.l.netConn.Close()
		}
	}
	for _, addr := range addrs {
		running++
		go func() {
			l, err := c.dial(ctx, addr)
			results <- result{l, err}
		}()
		t := time.NewTimer(stagger)
		select {
		case r := <-results:
			take(r)
		case <-t.C:
		}
		t.Stop()
		if winner != nil {
			break
		}
	}
	for running > 0 {
		take(<-results)
	}
	cancel()
	if winner != nil {
		return winner, nil
	}
	return nil, fmt.Errorf("cannot connect to any broker: %w", errors.Join(errs...))
}
