package relaywire

import (
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/session"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// A Call is an infrequent request of an edge. Its argument A and its result R travel as CBOR values, with the
// names of their fields. A released call keeps its name and its types.
type Call[A, R any] struct {
	Name string
	CallRule
}

// A CallRule says what happens to a call that a failed master has not answered, and which requests
// may overtake the call while it blocks.
type CallRule struct {
	Once  bool // a repetition could have another effect
	Owned bool // the call changes state that passes to the client's next connection
	Flags RequestFlags
}

var (
	// repeatable: the edge repeats the call at the next master. A second execution must be harmless.
	repeatable = CallRule{}
	// whileOwner: the call changes state that passes to the client's next connection. The edge repeats
	// it only if no such connection can have existed.
	whileOwner = CallRule{Owned: true}
	// whileOwnerBarrier: in addition, no request of the connection overtakes the call.
	whileOwnerBarrier = CallRule{Owned: true, Flags: FlagBarrier}
	// atMostOnce: the edge closes the connection without a response, because the outcome is unknown.
	atMostOnce = CallRule{Once: true}
	// atMostOnceOrdered: in addition, the call keeps its place among the sends of its request queue.
	atMostOnceOrdered = CallRule{Once: true, Flags: FlagOrdered}
)

// The life cycle of a connection.
var (
	CallConnect         = Call[Login, string]{"Connect", repeatable}
	CallClose           = Call[ConnEnd, int64]{"Close", repeatable}
	CallLeave           = Call[ConnEnd, None]{"Leave", repeatable}
	CallTakenOver       = Call[None, bool]{"Followed", repeatable}
	CallExpectReconnect = Call[None, None]{"ExpectReconnect", repeatable}
	CallStopDeliveries  = Call[None, int64]{"StopDeliveries", repeatable}
	CallEdgeBacklog     = Call[time.Duration, int64]{"EdgeBacklog", atMostOnce}
	CallDrained         = Call[bool, None]{"Drained", repeatable}
)

// Producers.
var (
	CallMaySend        = Call[message.Destination, None]{"MaySend", repeatable}
	CallMayProduce     = Call[message.Destination, None]{"MayProduce", repeatable}
	CallAddProducer    = Call[Pair[string, message.Destination], None]{"AddProducer", repeatable}
	CallRemoveProducer = Call[string, None]{"RemoveProducer", repeatable}
	CallStalled        = Call[int, None]{"Stalled", repeatable}
	CallCountRefused   = Call[*Message, None]{"CountRefused", repeatable}
)

// Consumers.
var (
	CallSubscribe          = Call[broker.Spec, Subscribed]{"Subscribe", whileOwner}
	CallMayRead            = Call[Pair[message.Destination, bool], None]{"MayRead", repeatable}
	CallPolicyPrefetch     = Call[broker.Spec, int]{"PolicyPrefetch", repeatable}
	CallDurables           = Call[None, []store.Subscription]{"Durables", repeatable}
	CallOwnDurables        = Call[None, []store.Subscription]{"OwnDurables", repeatable}
	CallRemoveDurable      = Call[[2]string, None]{"RemoveDurable", atMostOnce}
	CallBacklogs           = Call[None, Pair[map[[2]string]uint64, bool]]{"Backlogs", repeatable}
	CallTopicDemand        = Call[None, Pair[[]store.Subscription, []broker.Spec]]{"TopicDemand", repeatable}
	CallVirtualTopicDemand = Call[None, []broker.Spec]{"VirtualTopicDemand", repeatable}
	CallRetainedTopics     = Call[message.Destination, RetainedTopics]{"RetainedTopics", repeatable}
	CallRetainedPage       = Call[RetainedRequest, RetainedPage]{"RetainedPage", repeatable}
	CallSetNoLocal         = Call[bool, None]{"SetNoLocal", repeatable}
	CallPrefetched         = Call[None, [3]uint64]{"Prefetched", repeatable}
	CallPin                = Call[uint64, None]{"Pin", repeatable}
)

// Destinations.
var (
	CallCreate            = Call[message.Destination, None]{"Create", repeatable}
	CallCreateForProducer = Call[message.Destination, None]{"CreateForProducer", repeatable}
	CallDelete            = Call[message.Destination, None]{"Delete", atMostOnce}
	CallDeleteUnused      = Call[string, None]{"DeleteUnused", atMostOnce}
	CallQueuesWith        = Call[string, []string]{"QueuesWith", repeatable}
	CallTempDestination   = Call[TempRequest, message.Destination]{"TempDestination", repeatable}
	CallCheckTemp         = Call[message.Destination, None]{"CheckTemp", repeatable}
	CallDeleteTemp        = Call[message.Destination, None]{"DeleteTemp", repeatable}
	CallForceDeleteTemp   = Call[message.Destination, None]{"ForceDeleteTemp", repeatable}
)

// XA transactions.
var (
	CallBranch         = Call[Pair[store.Xid, bool], BranchNumbers]{"Branch", repeatable}
	CallBranches       = Call[None, []store.Branch]{"Branches", repeatable}
	CallRepeatBranch   = Call[store.Xid, None]{"RepeatBranch", repeatable}
	CallPrepare        = Call[store.Xid, bool]{"Prepare", atMostOnceOrdered}
	CallCommitBranch   = Call[Pair[store.Xid, bool], None]{"CommitBranch", atMostOnceOrdered}
	CallRollbackBranch = Call[store.Xid, None]{"RollbackBranch", atMostOnceOrdered}
	CallForgetBranch   = Call[store.Xid, None]{"ForgetBranch", atMostOnceOrdered}
)

// Stored sessions.
var (
	CallChangeSession        = Call[session.Change, []*Error]{"ChangeSession", whileOwner}
	CallMayStoreSession      = Call[None, None]{"MayStoreSession", repeatable}
	CallMayStoreSubscription = Call[None, None]{"MayStoreSubscription", repeatable}
	CallRefuseSession        = Call[Error, None]{"RefuseSession", repeatable}
	CallNotes                = Call[string, []string]{"Notes", repeatable}
	CallNoteUnlessTakenOver  = Call[string, None]{"NoteUnlessFollowed", whileOwnerBarrier}
	CallNote                 = Call[[2]string, None]{"Note", whileOwnerBarrier}
	CallSortNotes            = Call[Pair[string, []string], []string]{"SortNotes", repeatable}
	CallForget               = Call[Pair[string, []string], None]{"Forget", whileOwnerBarrier}
	CallReserveSubscriptions = Call[int, None]{"ReserveSubscriptions", repeatable}
	CallReleaseSubscriptions = Call[None, None]{"ReleaseSubscriptions", repeatable}
)

// Wills.
var (
	CallSetWill        = Call[Pair[*Will, bool], None]{"SetWill", whileOwner}
	CallRevokeWill     = Call[None, None]{"RevokeWill", repeatable}
	CallLimitWillDelay = Call[time.Duration, None]{"LimitWillDelay", repeatable}
	CallDelayedWill    = Call[None, message.Destination]{"DelayedWill", repeatable}
)

// A Pair holds two arguments or two results of a call.
type Pair[A, B any] struct {
	A A
	B B
}

// PairOf returns a Pair.
func PairOf[A, B any](a A, b B) Pair[A, B] { return Pair[A, B]{a, b} }

// None is the argument or result of a call that has none.
type None struct{}

// A ConnEnd is the argument of the calls Leave and Close.
type ConnEnd struct {
	Dropped bool `cbor:",omitempty"` // see broker.Client.Dropped
	Lost    bool `cbor:",omitempty"` // the client has not signed off
}

// Subscribed is the result of the call Subscribe.
type Subscribed struct {
	Spec   broker.Spec
	ID     string
	Rank   uint64
	Number uint64 // the master's number, which is part of a generated ID
}

// BranchNumbers is the result of the call Branch.
type BranchNumbers struct {
	Number uint64   // identifies the branch's transaction in later requests
	Ended  []uint64 // numbers of earlier branches that have ended
}

// A TempRequest asks for a temporary destination.
type TempRequest struct {
	Kind  message.Kind
	Name  string
	Via   string `cbor:",omitempty"` // see ConnTemp.MirrorTemp
	Owner int64  `cbor:",omitempty"` // likewise
}

// RetainedTopics is the result of the call RetainedTopics.
type RetainedTopics struct {
	Names []string
	Last  store.Pos // the highest position in the index when the topics were listed
}

// RetainedRequest is the argument of the call RetainedPage.
type RetainedRequest struct {
	Names   []string
	Last    store.Pos // see RetainedTopics
	MaxBody int       `cbor:",omitempty"` // the page ends before a larger body, and may then cover no name
}

// AnyBody is the MaxBody that sets no limit.
const AnyBody = 0

// RetainedPage is the result of the call RetainedPage.
type RetainedPage struct {
	Read     int // number of names that the page covers
	Messages []Pair[*Message, bool]
}
