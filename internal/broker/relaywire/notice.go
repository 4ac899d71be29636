package relaywire

// A Notice reports an event of a relayed connection that is not the answer to a request.
type Notice struct {
	Kind    NoticeKind
	Conn    uint64
	Sub     uint64   `cbor:",omitempty"`
	Tx      uint64   `cbor:",omitempty"`
	IDs     []uint64 `cbor:",omitempty"`
	Settled bool     `cbor:",omitempty"`
	Queue   QueueRef `cbor:",omitzero"`
	Group   string   `cbor:",omitempty"`
	Err     *Error   `cbor:",omitempty"`
}

// A NoticeKind is the event that a Notice reports.
type NoticeKind uint8

// The kinds of notice.
const (
	NoticeClosed       NoticeKind = iota + 1 // the master has ended the connection with Err
	NoticeNotResumed                         // the master does not know the connection, because of Err
	NoticeAborted                            // the master has ended Sub with Err
	NoticeDrain                              // the client has connected again; see Drainer
	NoticeReleased                           // an XA branch no longer holds the deliveries IDs of Sub
	NoticeClaimsLost                         // the messages of the deliveries IDs of Sub no longer exist
	NoticeBacklogLost                        // the pending messages of the non-durable subscription Sub are lost
	NoticeBranchEnded                        // the XA branch Tx is no longer open
	NoticeTempLost                           // the pending messages of a temporary queue are lost
	NoticeExposed                            // the connection has taken over a backlog that may have persistent messages
	NoticeGroupLost                          // Sub no longer owns Group in Queue
	NoticeQueueStarted                       // Queue, from which Sub consumes, no longer waits for more consumers
	NoticeQueueLeft                          // Sub no longer consumes from Queue
)
