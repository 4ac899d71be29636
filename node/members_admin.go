package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/replica"
)

// What a person decides about the members of a cluster comes here, from the local socket:
//
//	POST /members {"do": "replace", "node": "SEAT"}  or {"do": "init"}

// A decision is the body of a request, and of an answer what became of it.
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
			err = errors.New("want POST")
		case d.Do == "replace":
			d.Done, err = n.replaceMember(d.Node)
		case d.Do == "init":
			d.Done, err = n.initCluster()
		default:
			err = fmt.Errorf("%q is no decision: want replace or init", d.Do)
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

// replaceMember gives up the place of a node whose store is lost. Where a master is, the next
// node that comes takes the place. Without one a cluster of two goes on with the other store,
// which has all that was confirmed.
func (n *Node) replaceMember(name string) (string, error) {
	st := n.replica.Status()
	if st.Table == nil {
		return "", errors.New("this node belongs to no cluster yet")
	}
	s := st.Table.Named(name)
	if s == nil {
		var names []string
		for _, s := range st.Table.Seats {
			names = append(names, s.Name)
		}
		return "", fmt.Errorf("no node is called %q, there are %s", name, strings.Join(names, ", "))
	}
	if _, missing := connectedMembers(st); !containsFold(missing, s.Name) {
		return "", fmt.Errorf("%s is there: stop it first, and start the one that takes its place", s.Name)
	}
	switch {
	case st.Role == replica.Leader:
		return "the next node that comes takes the place of " + s.Name, n.replica.Order(s.Name)
	case st.Leader != 0:
		return "", fmt.Errorf("this node is not the master: run this on the machine of %s", masterName(st))
	}
	err := n.replica.GoOn()
	if errors.Is(err, replica.ErrNoSurvivor) {
		return "", fmt.Errorf("there is no master, and %w. If the missing stores are lost for good, run: quorate cluster recover", err)
	}
	if err != nil {
		return "", err
	}
	n.log.Warn("A person gave up the store of " + s.Name + ": this node starts anew and goes on alone, with all that was confirmed")
	n.restartOnce.Do(func() { close(n.restart) })
	return "this node has all that was confirmed, and goes on alone in a few seconds. Start " + s.Name + " without a store, and it is fed", nil
}

func containsFold(names []string, name string) bool {
	for _, other := range names {
		if strings.EqualFold(other, name) {
			return true
		}
	}
	return false
}

// A founder can be told to found without waiting for all nodes.
type bootstrapper interface{ Init() }

// initCluster founds the cluster now, or has a node that ran alone go on with its messages.
func (n *Node) initCluster() (string, error) {
	st := n.replica.Status()
	switch {
	case st.Alone && st.Yielded:
		return "this node serves with its own messages as soon as the other restored nodes are stopped", n.replica.Choose()
	case st.Alone && !st.Chosen:
		return "the cluster goes on with the messages of this node, which serves now", n.replica.Choose()
	case st.Founded:
		return "", errors.New("this node belongs to a cluster already")
	case !st.Empty:
		return "", errors.New("this node has a store without a cluster, and founds none: the master of the others feeds it")
	}
	f, ok := n.driver.(bootstrapper)
	if !ok {
		return "", errors.New("nodes that meet at ZooKeeper found their cluster by themselves, as soon as a majority is there")
	}
	f.Init()
	return "this node founds the cluster as soon as a majority of the nodes is there", nil
}
