package wording

import "testing"

// The nodes, bridges, migrations and Go clients of release 0.5 send these phrases and look for them. A change would
// break a rolling upgrade or a bridge to such a cluster, and no test of a single release would notice.
func TestPhrasesOfTheLastReleaseStay(t *testing.T) {
	for _, p := range [][2]string{
		{MessageLimit, "the limit for one message"},
		{TransactionLimit, "the limit for one transaction"},
		{HeaderTooLarge, "too large: message header is "},
		{TornBranch, "part of the XA branch was lost"},
		{SubscriptionEnds, "is not durable or has expired"},
		{OtherSubscription, "does not match the consumer"},
		{JobChanged, "has changed since it was listed"},
		{BinRefuses, "the bin cannot keep"},
		{TooLongForBin, "too long for the bin"},
		{Send, "send"},
		{Property, "property "},
		{Properties, "properties "},
		{Subscribe, "subscribe"},
		{NextMember, "the next member is "},
		{RecipientNotKept, "cannot keep its recipient: "},
		{UnfinishedDeliveries, "unfinished deliveries: "},
		{NextCronTime, "the next cron time is "},
		{ReachUnknown, "the reach is unknown: "},
		{ReachPage, "the reach continues with "},
		{MalformedFrame, "Malformed frame."},
		{InvalidDestination, "Invalid destination."},
		{UnexpectedAck, "Unexpected "},
		{RepeatedAck, "]: it was acknowledged."},
		{BeingAdmitted, "the master is about to admit it, because a position has been vacant since the bootstrap"},
		{ApproveKey, "run on a member: quorate cluster approve "},
		{Spare, "the node will replace any member"},
		{SlowDisk, "slow disk"},
		{WrongClock, "wrong clock"},
	} {
		if p[0] != p[1] {
			t.Errorf("the phrase %q was %q in the last release", p[0], p[1])
		}
	}
}
