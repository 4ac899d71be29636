package master

import (
	"slices"

	"github.com/quorate/quorate/internal/broker/policy"
	"github.com/quorate/quorate/internal/broker/relaywire"
	"github.com/quorate/quorate/internal/storage/store"
)

// A requestTag is the tag of a relayed send or commit. It is zero for any other request.
type requestTag struct {
	store.Tag
	required bool // the request is logged even if it stores nothing
}

// addTo appends the tag to a batch that has operations, or that must be logged anyway.
func (t requestTag) addTo(b *store.Batch) {
	if t.Owner != 0 && (t.required || b.Len() > 0) {
		b.Tag(t.Tag)
	}
}

// submitTagged submits a request that stores nothing. If the request must leave a tag, it takes
// effect after the log has applied the tag.
func (c *localConn) submitTagged(o *op, t requestTag) {
	if !t.required {
		c.submit(o)
		return
	}
	var b store.Batch
	t.addTo(&b)
	o.applied = func(*op, store.Result) error { return nil }
	c.propose(o, &b)
}

// storesNonPersistent reports whether the configuration makes some non-persistent messages
// persistent. An edge must then treat all its sends as persistent.
func (ms *master) storesNonPersistent() bool {
	ps := &ms.rules().Policies
	byDefault := ps.Default != nil && ps.Default.Interceptor.ForcePersistent
	return ms.cfg.Force == AlwaysPersistent || byDefault ||
		slices.ContainsFunc(ps.Entries, func(e policy.Entry) bool { return e.Interceptor.ForcePersistent })
}

// MarkTerm adds the identity of a master to the batch of its term record. The arguments must equal
// Config.MasterID and Config.Gated.
func MarkTerm(b *store.Batch, masterID uint64, gated bool) {
	t := store.Tag{Owner: relaywire.TagUngated, Number: masterID}
	if gated {
		t.Owner = relaywire.TagGated
	}
	b.Tag(t)
}

// logTag logs a tag about the edge's session, and waits until it is applied.
func (rl *relay) logTag(owner uint64) error {
	var b store.Batch
	b.Tag(store.Tag{Owner: owner, Number: rl.session})
	_, err := rl.master.proposeAndWait(rl.master.ctx, "record the state of an edge", &b, nil)
	return err
}

// postTags proposes tags in one batch, without waiting. A proposal fails only at the end of the term.
func (rl *relay) postTags(tags ...store.Tag) {
	var b store.Batch
	for _, t := range tags {
		b.Tag(t)
	}
	rl.master.cfg.Store.Propose(&b, func(store.Result, error) {})
}

// logReplaced proposes the tag of a connection that the next connection of its client replaces.
func (rc *relayConn) logReplaced() {
	rc.rl.replacing.Lock()
	defer rc.rl.replacing.Unlock()
	rc.replaced = true
	rc.rl.postTags(rc.replacedTag())
}

func (rc *relayConn) replacedTag() store.Tag {
	return store.Tag{Owner: rc.rl.session, Number: relaywire.ReplacedConn | rc.number}
}

// readmit logs the admission again after a snapshot. Its batch repeats the earlier replacements, so
// that no snapshot can hide one of them and leave the admission visible.
func (rl *relay) readmit() {
	rl.replacing.Lock()
	defer rl.replacing.Unlock()
	tags := []store.Tag{{Owner: relaywire.TagAdmitted, Number: rl.session}}
	for _, rc := range rl.connections() {
		if rc.replaced {
			tags = append(tags, rc.replacedTag())
		}
	}
	rl.postTags(tags...)
}
