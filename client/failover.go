package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

const (
	// stagger is how long a connection attempt runs before the next address is tried in parallel.
	stagger = 200 * time.Millisecond
	// firstLoginTimeout limits the first login of Dial. A broker delays the refusal of a wrong password by seconds.
	firstLoginTimeout = 30 * time.Second
)

// A search looks for an address that accepts the client, in rounds. A silent broker may be dead or may be checking the
// password, so its attempt continues during the following rounds. Each address has at most one attempt at a time.
type search struct {
	c            *Client
	startup      bool
	results      chan attempt
	running      map[string]bool
	loginTimeout map[string]time.Duration // doubles whenever it has expired, so that any login finishes at last

	winner  *connection
	refused bool    // a broker has refused the login
	errs    []error // since the last round
}

// An attempt is the outcome of dialling one address.
type attempt struct {
	address string
	conn    *connection
	err     error
}

// connect tries all addresses for the given number of rounds. A negative number means no limit.
func (c *Client) connect(ctx context.Context, rounds int, startup bool) (*connection, error) {
	s := &search{c: c, startup: startup, results: make(chan attempt), running: map[string]bool{}, loginTimeout: map[string]time.Duration{}}
	attempts, cancel := context.WithCancel(ctx)
	last := s.run(attempts, rounds)
	cancel()
	for len(s.running) > 0 {
		s.take(<-s.results)
	}
	switch {
	case s.winner != nil:
		return s.winner, nil
	case ctx.Err() != nil:
		return nil, errors.Join(ctx.Err(), last)
	}
	return nil, cmp.Or(last, errors.New("reconnecting is disabled: use a failover:(…) URL to enable it"))
}

// run runs the rounds, and returns the error of the last one that has failed.
func (s *search) run(ctx context.Context, rounds int) (last error) {
	over := func() bool { return s.winner != nil || ctx.Err() != nil }
	final := func() bool { return s.startup && s.refused }
	delay := s.c.target.InitialDelay
	for round := 0; rounds < 0 || round < rounds; round++ {
		if round > 0 {
			s.wait(ctx, time.After(delay), final)
			delay = s.c.target.NextDelay(delay)
		}
		if !over() && !final() {
			s.round(ctx, rounds >= 0)
		}
		if over() {
			break
		}
		if last = s.failure(); final() {
			break
		}
		if s.c.opt.Failed != nil {
			s.c.opt.Failed(last)
		}
	}
	return last
}

// round tries each address that has no running attempt. It tries the next address as soon as an attempt fails, or after
// stagger. A round that counts against a limit waits for all outcomes.
func (s *search) round(ctx context.Context, counts bool) {
	var started []string
	for _, address := range s.c.target.Order() {
		if s.running[address] || s.winner != nil {
			continue
		}
		s.start(ctx, address)
		started = append(started, address)
		s.wait(ctx, time.After(stagger), func() bool { return !s.running[address] })
	}
	var timeout <-chan time.Time
	if !counts {
		timeout = time.After(s.c.opt.DialTimeout)
	}
	s.wait(ctx, timeout, func() bool { return !slices.ContainsFunc(started, func(a string) bool { return s.running[a] }) })
}

func (s *search) start(ctx context.Context, address string) {
	timeout := max(s.loginTimeout[address], s.c.opt.DialTimeout)
	if s.startup {
		timeout = max(timeout, firstLoginTimeout)
	}
	s.running[address], s.loginTimeout[address] = true, timeout
	go func() {
		l, err := s.c.dial(ctx, address, timeout)
		s.results <- attempt{address, l, err}
	}()
}

// wait takes outcomes until there is a winner, the timeout expires, or done returns true.
func (s *search) wait(ctx context.Context, timeout <-chan time.Time, done func() bool) {
	for s.winner == nil && !done() {
		select {
		case a := <-s.results:
			s.take(a)
		case <-timeout:
			return
		case <-ctx.Done():
			return
		}
	}
}

func (s *search) take(a attempt) {
	delete(s.running, a.address)
	switch {
	case a.err != nil:
		s.errs = append(s.errs, a.err)
		if _, refused := errors.AsType[*ServerError](a.err); refused {
			s.refused = true
		} else if errors.Is(a.err, errSlowLogin) {
			s.loginTimeout[a.address] *= 2
		}
	case s.winner == nil:
		s.winner = a.conn
	default:
		a.conn.netConn.Close()
	}
}

// failure returns the error of a round.
func (s *search) failure() error {
	errs := s.errs
	s.errs = nil
	for _, address := range slices.Sorted(maps.Keys(s.running)) {
		errs = append(errs, fmt.Errorf("%s has not answered yet", address))
	}
	return fmt.Errorf("cannot connect to any broker: %w", errors.Join(errs...))
}
