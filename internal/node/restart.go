package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console/model"
)

var _ model.Restarter = (*Node)(nil)

// CheckRestart implements model.Restarter.
func (n *Node) CheckRestart(ctx context.Context, force bool) error {
	switch {
	case n.env.CheckRestart == nil:
		return errors.New("this node was started by a program that cannot restart it")
	case n.replica == nil:
		return errors.New("a standby site is not a member of the cluster: use quorate restart on its machine")
	case n.stopRequested():
		return errors.New("this node is stopping")
	}
	if err := n.env.CheckRestart(ctx, force); err != nil {
		return err
	}
	st := n.replica.Status() // after the check, which takes a while
	if len(st.Peers) == 0 {
		return nil
	}
	if err := n.checkRejoin(); err != nil || force {
		return err
	}
	if endsQuorum(st) {
		return errors.New("the other nodes have no quorum without this one, so the service would pause: --force accepts that")
	}
	if st.Role == replica.Leader {
		if loss := n.lastingLoss(ctx); loss != "" {
			return errors.New(loss)
		}
	}
	if e := n.edge.Load(); e != nil && st.Leader != 0 && !e.isDraining() { // the stop drains the node's clients
		if err := e.checkBacklog(ctx); err != nil {
			return fmt.Errorf("cannot drain the node without --force: %w", err)
		}
	}
	return nil
}

// checkRejoin returns an error if the running members would refuse this node with its present files.
func (n *Node) checkRejoin() error {
	cfg, err := n.readConfig()
	if err != nil {
		return nil // the installed program is a later one, and has accepted the files
	}
	if cfg.Store.SecurityToken != n.cfg.Store.SecurityToken || cfg.BrokerName != n.cfg.BrokerName {
		return errors.New("the other nodes would refuse this one with its changed securityToken or brokerName: such a change pauses the service, so restart each node on its machine")
	}
	return nil
}

// Restart implements model.Restarter. It makes Run return ErrAgain after a graceful stop, unless Stop is called too.
func (n *Node) Restart(ctx context.Context) {
	n.log.Info("Restarting at an operator's request")
	n.restartAsked.Store(true)
	context.AfterFunc(ctx, n.beginStop) // the answer still needs the ports
}

// limitRestart ends a restart's graceful stop when it takes too long. The caller of Stop limits every other stop.
func (n *Node) limitRestart(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-n.stopAsked:
	}
	if !n.restartAsked.Load() || timing.Sleep(ctx, n.cfg.StopTimeout) != nil {
		return nil
	}
	return fmt.Errorf("the graceful stop has taken more than %v", n.cfg.StopTimeout)
}

// restartOr returns ErrAgain if the node has stopped in order to restart, and otherwise the error of its run.
func (n *Node) restartOr(ctx context.Context, err error) error {
	if !n.restartAsked.Load() || n.stopIsFinal.Load() || ctx.Err() != nil {
		return err
	}
	if err != nil {
		n.log.Warn("Restarting after an incomplete stop", "error", err)
	}
	return ErrAgain
}
