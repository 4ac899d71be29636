package migrate

import (
	"errors"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/codec/openwire/peer"
)

// refusedWith reports whether err is a broker's refusal that has one of the phrases of package wording.
func refusedWith(err error, phrases ...string) bool {
	r, refused := errors.AsType[*peer.Refused](err)
	return refused && slices.ContainsFunc(phrases, func(p string) bool { return strings.Contains(r.Message, p) })
}

// tooLarge reports whether a transaction, a message, a header or a frame exceeds the broker's size limit.
func tooLarge(r *peer.Refused) bool {
	return refusedWith(r, wording.MessageLimit, wording.TransactionLimit, wording.TooLarge+": ", errTooLong.Error())
}

// storeFull reports whether the broker has refused a message because its store is full.
func storeFull(err error) bool { return refusedWith(err, wording.StoreFull) }

// isEnding reports whether the new broker has refused a subscription because it is about to delete it.
func isEnding(err error) bool { return refusedWith(err, wording.SubscriptionEnds) }

// isChangeRefusal reports whether Quorate has refused sendJobRequest because the staged job is outdated.
func isChangeRefusal(err error) bool { return refusedWith(err, wording.JobChanged) }

// isBinRefusal reports whether Quorate has left a job unchanged because its bin cannot keep the job.
func isBinRefusal(err error) bool { return refusedWith(err, wording.BinRefuses, wording.TooLongForBin) }
