package zookeeper

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/cluster/election"
	"github.com/quorate/quorate/internal/cluster/replica"
)

// Values of Member.State.
const (
	stateEmpty   = "empty"   // has no store; may bootstrap a cluster, or waits to be added to one
	stateOrphan  = "orphan"  // has a store but no cluster; never bootstraps
	stateLearner = "learner" // catching up, not a voter yet
	stateWaiting = "waiting" // no master known
	stateSlave   = "slave"
	stateMaster  = "master"
	stateUnfit   = "unfit"  // should not become master for a while
	stateFailed  = "failed" // inactive until it is restarted
)

// A Member is the data of a node's ephemeral znode. The first six fields are ActiveMQ's, in the
// same order, and the rest are specific to Quorate. Node is empty for an ActiveMQ broker.
type Member struct {
	ID         string  `json:"id"` // broker name; members with other names belong to other clusters
	Container  *string `json:"container"`
	Address    *string `json:"address"`  // replication address; set only by a serving master
	Position   int64   `json:"position"` // last log index while no master is known, otherwise -1
	Weight     int     `json:"weight"`
	Elected    *string `json:"elected"` // the master's sequence number, ten digits
	Node       string  `json:"node"`    // node ID in the format of election.NodeText
	Link       string  `json:"link"`    // host:port for replication connections
	Term       uint64  `json:"term"`    // term of the last log entry
	State      string  `json:"state"`
	MemberName string  `json:"seat"`          // member name that the node was configured with
	Key        string  `json:"key,omitempty"` // fingerprint of an empty node's key, which only a bootstrap uses

	sequence string // ten digits from the znode's name; not part of the data
	survivor string // see the function survivor; published because another node may be the one that bootstraps
}

// memberData is the JSON form of a Member.
type memberData struct {
	*Member
	Survivor string `json:"survivor,omitempty"`
}

// encode returns the JSON data in ActiveMQ's format: no spaces, and null for unset fields.
func (m *Member) encode() ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(memberData{m, m.survivor}); err != nil {
		return nil, fmt.Errorf("encode member: %w", err)
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), nil
}

func decodeMember(name string, data []byte) (Member, error) {
	m := Member{Position: -1}
	decoded := memberData{Member: &m}
	if err := json.Unmarshal(data, &decoded); err != nil {
		return m, fmt.Errorf("member %s: %w", name, err)
	}
	if m.Node != "" {
		if _, err := election.ParseNode(m.Node); err != nil {
			return m, fmt.Errorf("member %s: %w", name, err)
		}
	}
	m.sequence, m.survivor = name[1:], decoded.Survivor
	return m, nil
}

func (m *Member) node() replica.ID {
	id, _ := election.ParseNode(m.Node)
	return id
}

// bootstrapped reports whether the member belongs to a cluster.
func (m *Member) bootstrapped() bool { return m.State != stateEmpty && m.State != stateOrphan }

// isMember reports whether name is the name of a member znode: "0" followed by ten digits.
func isMember(name string) bool {
	return len(name) == 11 && name[0] == '0' && strings.Trim(name, "0123456789") == ""
}

// A roster lists the members of one cluster. For each node it contains only the member of the
// newest session.
type roster struct {
	members  []Member // ordered by sequence number
	activeMQ []string // sequence numbers of ActiveMQ brokers with the same broker name
	foreign  []string // other broker names under the path
}

// newRoster builds the roster for a broker name.
func newRoster(all []Member, broker string) roster {
	var r roster
	slices.SortFunc(all, func(a, b Member) int { return strings.Compare(a.sequence, b.sequence) })
	for _, m := range all {
		switch {
		case m.ID != broker:
			if !slices.Contains(r.foreign, m.ID) {
				r.foreign = append(r.foreign, m.ID)
			}
		case m.Node == "":
			r.activeMQ = append(r.activeMQ, m.sequence)
		default:
			r.members = slices.DeleteFunc(r.members, func(o Member) bool { return o.Node == m.Node })
			r.members = append(r.members, m)
		}
	}
	return r
}

func (r *roster) find(id replica.ID) *Member {
	for i := range r.members {
		if r.members[i].node() == id {
			return &r.members[i]
		}
	}
	return nil
}

// key returns a string that is equal for rosters with the same nodes.
func (r *roster) key() string {
	nodes := make([]string, 0, len(r.members))
	for _, m := range r.members {
		nodes = append(nodes, m.Node)
	}
	slices.Sort(nodes)
	return strings.Join(nodes, " ") + "|" + strings.Join(r.activeMQ, " ")
}
