package console

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Damage describes the damaged data of a node, and its repair.
type Damage struct {
	Problem string `json:"problem,omitempty"` // the damage that is not repaired yet, and any remedy
	Lost    int    `json:"lost,omitempty"`    // message bodies of which no node has a good copy
	Repairs uint64 `json:"repairs,omitempty"` // files repaired since the node started
}

// Integrity holds the results of the checks of a node's stored data. They survive a restart.
type Integrity struct {
	Since        time.Time `json:"since"`                  // when the node began to check this store
	Scrubbed     time.Time `json:"scrubbed,omitzero"`      // end of the last complete reading of all files
	ScrubDamaged []string  `json:"scrubDamaged,omitempty"` // the damaged files that this reading found, up to ten

	Verification *Verification `json:"verification,omitempty"` // the last one that found the replicas equal or different
	Attempt      *Verification `json:"attempt,omitempty"`      // a later one that was incomplete
}

// Differs reports whether the replicas were different when they were last compared.
func (i *Integrity) Differs() bool {
	return i.Verification != nil && i.Verification.Result == ReplicasDiffer
}

// A VerificationResult is the conclusion of a Verification.
type VerificationResult string

// The results of a Verification.
const (
	ReplicasEqual      VerificationResult = "equal"      // all configured nodes have the same state
	ReplicasDiffer     VerificationResult = "different"  // at least two nodes have different states
	ReplicasUnverified VerificationResult = "incomplete" // a node is missing or has damaged files
)

// A Verification is a comparison of the states of all nodes at one log position.
type Verification struct {
	Time     time.Time          `json:"time"`
	Result   VerificationResult `json:"result"`
	Position uint64             `json:"position"`
	Nodes    []VerifiedNode     `json:"nodes"`
}

// A VerifiedNode is one node's part of a Verification.
type VerifiedNode struct {
	Node    string `json:"node"`
	Digest  string `json:"digest,omitempty"`  // SHA-256 of the state, in hexadecimal
	Problem string `json:"problem,omitempty"` // why the node is not verified
}

// Groups returns the names of the nodes that have a digest, joined into one element for each digest.
func (v *Verification) Groups() (groups []string) {
	var digests []string
	for _, n := range v.Nodes {
		if i := slices.Index(digests, n.Digest); i >= 0 {
			groups[i] += ", " + n.Node
		} else if n.Digest != "" {
			digests, groups = append(digests, n.Digest), append(groups, n.Node)
		}
	}
	return groups
}

// String describes the result in one sentence.
func (v *Verification) String() string {
	switch v.Result {
	case ReplicasEqual:
		return fmt.Sprintf("the replicas are equal at log position %d", v.Position)
	case ReplicasDiffer:
		return fmt.Sprintf("the replicas differ at log position %d (%s): keep every store, and find the differences with 'quorate store verify --compare'",
			v.Position, strings.Join(v.Groups(), " against "))
	}
	var problems []string
	for _, n := range v.Nodes {
		if n.Problem != "" {
			problems = append(problems, n.Node+": "+n.Problem)
		}
	}
	return "the verification is incomplete: " + strings.Join(problems, "; ")
}
