package world

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/store"
)

// A reign is the time in which a process serves as master: what package node does
// with a broker, without one.
type masterTerm struct {
	term uint64
	over bool
}

// follow follows the role until ctx ends.
func (l *process) follow(ctx context.Context) {
	for ctx.Err() == nil {
		changed := l.node.Changed()
		l.turn(ctx, l.node.Status())
		select {
		case <-changed:
		case err := <-l.failed:
			l.abdicate(ctx, err)
		case <-ctx.Done():
		}
	}
	l.demote()
}

func (l *process) turn(ctx context.Context, st replica.Status) {
	leads := st.Role == replica.Leader && st.Failed == nil
	if l.tenure != nil && (!leads || st.Term != l.tenure.term) {
		l.demote()
	}
	if f := l.h.w.onElected; f != nil && leads && l.tenure == nil && !l.killed {
		f(l)
	}
	if leads && l.tenure == nil && l.broken == nil {
		if err := l.promote(ctx, st); err != nil {
			l.h.w.story.logf(l.h.name, "is not promoted: %v", err)
		}
	}
}

// promote logs the reign record; with it applied, the process serves.
func (l *process) promote(ctx context.Context, st replica.Status) error {
	var b store.Batch
	b.Reign(st.Term, uint64(st.ID), time.Now().UnixMilli())
	applied := make(chan error, 1)
	before := len(l.h.w.checker.chain)
	l.store.ProposeTo(replicated{l.node, st.Term}, &b, func(_ store.Result, err error) { applied <- err })
	select {
	case err := <-applied:
		if err != nil {
			return fmt.Errorf("reign record: %w", err)
		}
	case <-ctx.Done():
		return ctx.Err()
	}
	if !l.killed {
		l.tenure = &masterTerm{term: st.Term}
		l.h.w.checker.checkNewMaster(l, before)
	}
	return nil
}

func (l *process) demote() {
	if l.tenure != nil {
		l.tenure.over, l.tenure = true, nil
		l.h.w.story.logf(l.h.name, "serves no more")
	}
}

func (l *process) abdicate(ctx context.Context, err error) {
	l.node.SetUnfit(err.Error(), 30*time.Second)
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := l.node.Resign(ctx); err != nil {
		l.h.w.story.logf(l.h.name, "resigns: %v", err)
	}
	l.demote()
}

// master gives the process that serves and may, nil if there is none.
func (w *World) master() *process {
	for _, h := range w.hosts {
		if h.up() && h.process.tenure != nil && h.process.node.Leased() {
			return h.process
		}
	}
	return nil
}
