package node

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/api"
	"github.com/quorate/quorate/internal/console/web"
)

// An unopenedNode is a node whose disk was full or hung at startup. It only reports that failure in
// its status.
type unopenedNode struct {
	*Node
	cause error
}

// awaitDisk waits until the disk has recovered and then returns ErrAgain. It returns nil when ctx
// is done or the node is asked to stop.
func (n *Node) awaitDisk(ctx context.Context, endpoint net.Listener, why error) error {
	n.log.Error("Cannot start because of a disk problem: retrying until the disk recovers", "error", why)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	served := make(chan error, 1)
	u := &unopenedNode{n, why}
	n.model = n.modelOf(u)
	s := console.New(u, n.log)
	s.Mount("/", u)
	go func() { served <- s.Run(ctx, endpoint) }()
	tick := time.NewTicker(diskRetryInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.stop:
			return nil
		case err := <-served:
			return err
		case <-tick.C:
		}
		err := FreeDiskSpace(n.env, &n.cfg.Store)
		if err == nil {
			err = n.probeDisk()
		}
		if err == nil {
			return ErrAgain
		}
		n.log.Debug("The disk has not recovered yet", "error", err)
	}
}

// refusing answers every request with an error. Commands take a missing route for an earlier version.
func refusing(why error) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		api.WriteProblem(w, broker.Errorf(broker.KindNotMaster, "", "%v", why), nil)
	}
}

// ServeHTTP answers the two routes of the API that need neither a store nor another member, and refuses all others.
func (u *unopenedNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	needsNoStore := r.URL.Path == "/api/v1/cluster" || r.URL.Path == "/api/v1/explain"
	if needsNoStore && !r.URL.Query().Has("on") {
		web.Local(u.model).ServeHTTP(w, r)
	} else {
		refusing(u.refusal())(w, r)
	}
}

// Status implements console.Node.
func (u *unopenedNode) Status() console.Status {
	s := u.cfg.Store
	return console.Status{
		Broker: u.cfg.BrokerName, Version: u.version, PID: os.Getpid(), Started: u.started, Node: s.MemberName(),
		Election: string(s.Election), Replicas: s.Replicas, Quorum: s.Quorum(), Guarantee: s.Guarantee(),
		Role: console.Failed, Reason: u.cause.Error(), Store: console.Store{Directory: s.Dir},
	}
}

func (u *unopenedNode) refusal() error { return fmt.Errorf("the node has not started: %w", u.cause) }

// Transfer implements model.Node.
func (u *unopenedNode) Transfer(context.Context, string) error { return u.refusal() }
