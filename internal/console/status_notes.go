package console

import (
	"iter"
	"slices"
)

// A NoteCode identifies the condition that a note of a Status describes. Programs decide by the code, because the
// text may change.
type NoteCode string

// The codes of the notes. docs/reference/cluster.md lists them.
const (
	NoteNoQuorum      NoteCode = "noQuorum"      // this node reaches fewer members than a quorum
	NoteIneligible    NoteCode = "ineligible"    // this node cannot be elected
	NoteNoLink        NoteCode = "noLink"        // a replication connection is refused
	NoteDiscovery     NoteCode = "discovery"     // ZooKeeper is unreachable, or lists incompatible nodes
	NoteClusterSize   NoteCode = "clusterSize"   // the number of members differs from this node's configuration
	NoteJoinRefused   NoteCode = "joinRefused"   // the master refuses to add this node
	NoteApplicant     NoteCode = "applicant"     // a node waits for the approval of its key
	NoteUnpinned      NoteCode = "unpinned"      // the cluster cannot pin the keys of its members until all have connected
	NoteOtherCluster  NoteCode = "otherCluster"  // nodes with the store of another cluster are running
	NoteConfigDiffers NoteCode = "configDiffers" // a member's configuration differs from this node's

	NoteDiverged       NoteCode = "diverged"       // a member has committed entries that the master lacks
	NoteDamaged        NoteCode = "damaged"        // this node has damaged data
	NoteReplicasDiffer NoteCode = "replicasDiffer" // the last verification has found different replicas
	NoteSlowDisk       NoteCode = "slowDisk"       // a member's disk is much slower than the others
	NoteSlowMaster     NoteCode = "slowMaster"     // the master keeps leadership although its disk is slow

	NoteSeveralPreferred    NoteCode = "severalPreferred"    // more than one node is the preferred master
	NotePreferredUnknown    NoteCode = "preferredUnknown"    // the preferred master is not a member
	NotePreferenceSuspended NoteCode = "preferenceSuspended" // an operator has moved leadership away from the preferred master
	NotePreferenceDelayed   NoteCode = "preferenceDelayed"   // the transfer to the preferred master is pending

	NoteNoConnector NoteCode = "noConnector" // the node has no port for clients
	NoteDrain       NoteCode = "drain"       // a warning about this node's drain

	NoteCertificateExpiry NoteCode = "certificateExpiry" // a certificate of this node has expired, or expires soon
	NoteTLSFile           NoteCode = "tlsFile"           // another problem in a key store, trust store or revocation list
	NoteProtectionLifted  NoteCode = "protectionLifted"  // an operator has lifted the requirement of logins or permissions
	NoteExposedQueues     NoteCode = "exposedQueues"     // a user may read queues, but not their virtual topics

	NoteSplitBrain      NoteCode = "splitBrain"      // both sites accept clients
	NoteSiteUntrusted   NoteCode = "siteUntrusted"   // this node cannot check the other site
	NoteStandbyUnsuited NoteCode = "standbyUnsuited" // this standby could not serve clients after its promotion
)

// DrainNotePrefix begins a note with the code NoteDrain. The commands that drain a node print the note without it.
const DrainNotePrefix = "during the drain: "

// AddNote adds a warning for the operator.
func (s *Status) AddNote(code NoteCode, text string) {
	s.NoteCodes = append(slices.Clip(s.noteCodes()), code)
	s.Notes = append(slices.Clip(s.Notes), text)
}

// AllNotes yields the code and the text of each note.
func (s *Status) AllNotes() iter.Seq2[NoteCode, string] {
	codes, texts := s.noteCodes(), s.Notes
	return func(yield func(NoteCode, string) bool) {
		for i, text := range texts {
			if !yield(codes[i], text) {
				return
			}
		}
	}
}

// HasNote reports whether a note has the code.
func (s *Status) HasNote(code NoteCode) bool { return slices.Contains(s.noteCodes(), code) }

// RemoveNotes removes the notes that have the code. It does not change other copies of the status.
func (s *Status) RemoveNotes(code NoteCode) {
	all := s.AllNotes()
	s.Notes, s.NoteCodes = nil, nil
	for c, text := range all {
		if c != code {
			s.AddNote(c, text)
		}
	}
}
