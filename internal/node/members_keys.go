package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/timing"
	"github.com/quorate/quorate/internal/cluster/replica"
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/security/nodekey"
)

// Package replica admits nodes by their keys. This file shows the keys to operators, and takes their approvals.

// approveTimeout is how long an approval may wait for other changes of the membership.
const approveTimeout = 20 * time.Second

// approveKey makes the cluster admit the node with the given fingerprint, or withdraws that approval.
func (n *Node) approveKey(ctx context.Context, fingerprint string, approved bool) (string, error) {
	key, err := nodekey.Parse(fingerprint)
	if err != nil {
		return "", fmt.Errorf("%w: run quorate cluster status on the new node to see it", err)
	}
	st := n.replica.Status()
	ctx, cancel := context.WithTimeout(ctx, timing.Timeout(approveTimeout))
	defer cancel()
	switch err := n.replica.Approve(ctx, key, approved); {
	case errors.Is(err, replica.ErrNotLeader) && !st.Founded:
		return "", errors.New("this node is not a member: run the command on a member of the cluster")
	case errors.Is(err, replica.ErrNotLeader):
		return "", errors.New("the cluster has no master, so its members cannot change now")
	case errors.Is(err, context.DeadlineExceeded):
		return "", errors.New("the members are changing, and the approval is still pending: run the command again")
	case err != nil:
		return "", err
	case !approved:
		return "the key " + key.String() + " is not approved", nil
	}
	if i := slices.IndexFunc(st.Applicants, func(a replica.Applicant) bool { return a.Key == key }); i >= 0 {
		return fmt.Sprintf("approved the key of %s: that node can now join the cluster", st.Applicants[i].MemberName), nil
	}
	return "approved the key " + key.String() + ": the node that has it can join the cluster", nil
}

// addKeys adds the fingerprints to s, and a note for each node that waits for an approval.
func (n *Node) addKeys(s *console.Status, st *replica.Status) {
	s.Key = st.Key.String()
	for _, a := range st.Applicants {
		s.Applicants = append(s.Applicants, console.Applicant{MemberName: a.MemberName, Address: a.Address, Key: a.Key.String()})
		s.AddNote(console.NoteApplicant, fmt.Sprintf("%.100q is waiting to join the cluster. If quorate cluster status on that node shows the same key, run: quorate cluster approve %s", a.MemberName, a.Key))
	}
	if st.Table == nil || st.Table.Trust == nil {
		addUnpinned(s, st)
		return
	}
	for i := range s.Members {
		if m := st.Table.Named(s.Members[i].MemberName); m != nil && !st.Table.Trust.KeyOf(m.ID).IsZero() {
			s.Members[i].Key = st.Table.Trust.KeyOf(m.ID).String()
		}
	}
	for _, p := range st.Table.Trust.Pins {
		if p.Node == 0 {
			s.ApprovedKeys = append(s.ApprovedKeys, p.Key.String())
		}
	}
}

// whyUnapproved tells the operator of a node whose key the members refuse what to do.
func whyUnapproved(st *replica.Status) string {
	return "the cluster has not approved the key of this node. To let this node join, run on a member: quorate cluster approve " + st.Key.String()
}
