package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
)

// Operators change the cluster membership through the management socket:
//
//	POST /members {"do": "replace", "node": "MEMBER"}  or {"do": "init"}
//	POST /members {"do": "approve", "node": "KEY"}     or {"do": "disapprove", "node": "KEY"}

// A memberRequest is the body of a request to /members. The response has the same form, with Done
// or Error set.
type memberRequest struct {
	Do    string `json:"do"`
	Node  string `json:"node,omitempty"`
	Done  string `json:"done,omitempty"`
	Error string `json:"error,omitempty"`
}

func (n *Node) handleMembers(w http.ResponseWriter, r *http.Request) {
	var d memberRequest
	code := http.StatusOK
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4<<10)).Decode(&d)
	if err == nil {
		switch {
		case r.Method != http.MethodPost:
			err = errors.New("the method must be POST")
		case d.Do == "replace":
			d.Done, err = n.replaceMember(r.Context(), d.Node)
		case d.Do == "init":
			d.Done, err = n.initCluster()
		case d.Do == "approve" || d.Do == "disapprove":
			d.Done, err = n.approveKey(r.Context(), d.Node, d.Do == "approve")
		default:
			err = fmt.Errorf("unknown operation %q: use approve, disapprove, replace or init", d.Do)
		}
		user, source := console.Caller(r.Context())
		n.Changed(console.Change{User: user, Source: source, Do: "cluster-" + d.Do, On: d.Node, Err: err})
	}
	if err != nil {
		d.Error, code = err.Error(), http.StatusConflict
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(d)
}

// replaceMember requests the replacement of the named member, whose store is lost. If there is a
// master, the next node that joins replaces the member. Without a master, a cluster of two
// continues with the surviving store, which holds all confirmed messages.
func (n *Node) replaceMember(ctx context.Context, name string) (string, error) {
	st := n.replica.Status()
	var unread error
	if st.Leader == 0 && st.Table != nil && st.Table.Replicas == 2 && st.Table.Named(name) != nil {
		_, unread = n.scrub(ctx, n, requestedRate)
		st = n.replica.Status() // the other node may have returned
	}
	if st.Table == nil {
		return "", errors.New("this node is not a member of a cluster yet")
	}
	s := st.Table.Named(name)
	if s == nil {
		var names []string
		for _, s := range st.Table.Members {
			names = append(names, s.Name)
		}
		return "", fmt.Errorf("unknown node %q: the members are %s", name, strings.Join(names, ", "))
	}
	if _, missing := connectedMembers(st); !slices.Contains(missing, s.Name) {
		return "", fmt.Errorf("%s is still running: stop it first, then start its replacement", s.Name)
	}
	switch {
	case st.Role == replica.Leader:
		return "the next node that joins replaces " + s.Name, n.replica.Order(s.Name)
	case st.Leader != 0:
		return "", fmt.Errorf("this node is not the master: run the command on the master (%s)", masterName(st))
	case n.knownDamage() != nil || len(n.repair.damagedFiles()) > 0:
		return "", errors.New("there is no master, and this node has damaged data, so it may lack confirmed messages. If the missing stores are permanently lost, run: quorate cluster recover")
	case unread != nil:
		return "", fmt.Errorf("cannot check the files of this node: %w", unread)
	}
	err := n.replica.ContinueAlone()
	if errors.Is(err, replica.ErrNoSurvivor) {
		return "", fmt.Errorf("there is no master, and %w. If the missing stores are permanently lost, run: quorate cluster recover", err)
	}
	if err != nil {
		return "", err
	}
	n.log.Warn("An operator declared the store of " + s.Name + " lost: this node restarts and continues alone with all confirmed messages")
	n.restartOnce.Do(func() { close(n.restart) })
	return "this node has all confirmed messages and continues alone in a few seconds. Start " + s.Name + " with an empty store directory, and approve its key if it asks for that: it receives a snapshot", nil
}

// A bootstrapper is a driver that can bootstrap the cluster without waiting for all nodes.
type bootstrapper interface{ Init() }

// initCluster bootstraps the cluster without waiting for all nodes. On a node that ran standalone,
// it makes that node's messages the initial state of the cluster.
func (n *Node) initCluster() (string, error) {
	st := n.replica.Status()
	switch {
	case st.Alone && st.Yielded:
		return "this node serves its own messages as soon as the nodes of the other cluster are stopped", n.replica.Choose()
	case st.Alone && !st.Chosen:
		return "the messages of this node are now the data of the cluster, and this node accepts clients", n.replica.Choose()
	case st.Founded:
		return "", errors.New("this node is already a member of a cluster")
	case !st.Empty:
		return "", errors.New("this node has a store that belongs to no cluster, so it cannot bootstrap one: it will receive a snapshot from the master of the other nodes")
	}
	f, ok := n.driver.(bootstrapper)
	if !ok {
		return "", errors.New("with ZooKeeper, the cluster bootstraps automatically as soon as a majority of the nodes is running")
	}
	f.Init()
	return "this node bootstraps the cluster as soon as a majority of the nodes is running", nil
}
