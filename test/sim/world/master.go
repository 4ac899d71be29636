package world

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/replica"
	"github.com/quorate/quorate/store"
)

// A masterTerm is the period in which a process serves as master. This file imitates the role
// changes of package node, without a broker.
type masterTerm struct {
	term  uint64
	ended bool
}

// watchRole reacts to role changes until ctx ends.
func (l *process) watchRole(ctx context.Context) {
	for ctx.Err() == nil {
		changed := l.node.Changed()
		l.updateRole(ctx, l.node.Status())
		select {
		case <-changed:
		case err := <-l.failed:
			l.resign(ctx, err)
		case <-ctx.Done():
		}
	}
	l.demote()
}

func (l *process) updateRole(ctx context.Context, st replica.Status) {
	leads := st.Role == replica.Leader && st.Failed == nil
	if l.tenure != nil && (!leads || st.Term != l.tenure.term) {
		l.demote()
	}
	if f := l.h.w.onElected; f != nil && leads && l.tenure == nil && !l.killed {
		f(l)
	}
	if leads && l.tenure == nil && l.storeErr == nil {
		if err := l.promote(ctx, st); err != nil {
			l.h.w.story.logf(l.h.name, "is not promoted: %v", err)
		}
	}
}

// promote appends the term record. The process serves as master once the record is applied.
func (l *process) promote(ctx context.Context, st replica.Status) error {
	var b store.Batch
	b.Reign(st.Term, uint64(st.ID), time.Now().UnixMilli())
	applied := make(chan error, 1)
	before := len(l.h.w.checker.chain)
	l.store.ProposeTo(replicated{l.node, st.Term}, &b, func(_ store.Result, err error) { applied <- err })
	select {
	case err := <-applied:
		if err != nil {
			return fmt.Errorf("term record: %w", err)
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
		l.tenure.ended, l.tenure = true, nil
		l.h.w.story.logf(l.h.name, "is no longer master")
	}
}

func (l *process) resign(ctx context.Context, err error) {
	l.node.SetUnfit(err.Error(), 30*time.Second)
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := l.node.Resign(ctx); err != nil {
		l.h.w.story.logf(l.h.name, "resigns: %v", err)
	}
	l.demote()
}

// master returns the process that serves as master and holds the lease, or nil.
func (w *World) master() *process {
	for _, h := range w.hosts {
		if h.up() && h.process.tenure != nil && h.process.node.Leased() {
			return h.process
		}
	}
	return nil
}
