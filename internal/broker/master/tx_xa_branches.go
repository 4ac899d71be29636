package master

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
)

// branches holds the XA branches that have state in the master's memory. The store has all prepared
// branches.
type branches struct {
	master *master

	mu           sync.Mutex
	all          map[store.Xid]*branch
	rollbackOnly map[string]*broker.RollbackOnlySet // by ConnJMS.Sender, so that no user can remove the marks of another
	conns        map[*connection]int                // the references of prepared branches; see countConns
	warnedShared sync.Once

	storedBytes atomic.Int64   // of the prepared branches; see countPrepared
	memory      *sharedAccount // of the same
	messages    sync.Map       // the number of their messages with each preparedKey
}

func (bs *branches) init(ms *master) {
	bs.master, bs.all, bs.memory = ms, map[store.Xid]*branch{}, ms.memory.open(budget.Transactions, neededPart)
}

func preparedKey(m *message.Message) forwardedKey { return digestOf(wireOf(m).Sender+m.Key(), 0) }

// countMessage adds (sign 1) or removes (sign -1) the message of a touch, if it has one.
func (bs *branches) countMessage(t *store.Touch, sign int64) {
	if m, err := message.DecodeHeader(t.Header); err == nil {
		k := preparedKey(m)
		n, _ := bs.messages.LoadOrStore(k, new(atomic.Int64))
		if n.(*atomic.Int64).Add(sign) <= 0 {
			bs.messages.Delete(k)
		}
	}
}

// hasMessage reports whether a prepared branch sends a message with the key of m.
func (bs *branches) hasMessage(m *message.Message) (found bool) {
	if bs.memory.bytes.Load() > 0 {
		_, found = bs.messages.Load(preparedKey(m))
	}
	return found
}

// A branch is an XA transaction branch. Like a local transaction, it collects sends and
// acknowledgements, but several connections may take part. It is then prepared. Its deliveries stay
// acknowledged until the branch ends; see Tx.
type branch struct {
	xid  store.Xid
	busy chan struct{} // holds a token while a request on the branch is in progress

	// Guarded by branches.mu.
	tx       *transaction // nil if this master has no work of the branch
	prepared *txWork      // the prepared work; nil if the branch is not prepared, or was prepared by an earlier master
}

// claim waits until no other request on the branch is in progress, and takes exclusive use of the
// branch.
func (bs *branches) claim(ctx context.Context, op string, x store.Xid) (*branch, error) {
	for {
		bs.mu.Lock()
		b := bs.all[x]
		if b == nil {
			b = &branch{xid: x, busy: make(chan struct{}, 1)}
			bs.all[x] = b
		}
		bs.mu.Unlock()
		select {
		case b.busy <- struct{}{}:
		case <-ctx.Done():
			return nil, &broker.Error{Kind: broker.KindNotMaster, Op: op, Err: ctx.Err()}
		}
		bs.mu.Lock()
		exists := bs.all[x] == b
		bs.mu.Unlock()
		if exists {
			return b, nil
		}
		<-b.busy // the branch ended in the meantime
	}
}

// release ends a request on a branch. It deletes the branch if the branch has no state left.
func (bs *branches) release(b *branch) {
	bs.mu.Lock()
	if b.tx == nil && b.prepared == nil {
		delete(bs.all, b.xid)
	}
	bs.mu.Unlock()
	<-b.busy
}

// set replaces the state of a branch.
func (bs *branches) set(b *branch, tx *transaction, prepared *txWork) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	bs.countConns(b, -1)
	b.tx, b.prepared = tx, prepared
	bs.countConns(b, 1)
}

// countConns adds (sign 1) or subtracts (sign -1) the connections that a prepared branch keeps in memory, even after
// they have closed. Each connection is charged once for all branches. mu is held.
func (bs *branches) countConns(b *branch, sign int) {
	if b.prepared == nil {
		return
	}
	before := len(bs.conns)
	count := func(c *connection) {
		if put(&bs.conns, c, bs.conns[c]+sign); bs.conns[c] == 0 {
			delete(bs.conns, c)
		}
	}
	count(b.tx.c.connection)
	for _, a := range b.prepared.acks {
		count(a.source.sub.conn.connection)
	}
	bs.memory.add(int64(len(bs.conns)-before) * limits.ConnectionBytes)
}

// known returns a branch for inspection, without claiming it. The result is an empty branch if x is
// not in memory.
func (bs *branches) known(x store.Xid) *branch {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if b := bs.all[x]; b != nil {
		return b
	}
	return &branch{xid: x}
}

func (bs *branches) get(b *branch) (*transaction, *txWork) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	return b.tx, b.prepared
}

// forgetBranch removes the branch of a transaction that has ended without a prepare.
func (t *transaction) forgetBranch() {
	if t.xid == nil {
		return
	}
	bs := &t.c.master.branches
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if b := bs.all[*t.xid]; b != nil && b.tx == t {
		if b.tx = nil; len(b.busy) == 0 {
			delete(bs.all, *t.xid)
		}
	}
}

// countPrepared adds (sign 1) or subtracts (sign -1) the sends of a prepared XA branch. Its commit
// cannot be refused, so the sends occupy their queues and the store from the prepare on.
func (bs *branches) countPrepared(touches []store.Touch, sign int64) {
	for _, t := range touches {
		const targetBytes = 16
		further := len(t.Targets) - 1
		if slices.Contains(t.Targets, volatileTarget) {
			further--
		}
		further = max(further, 0)
		bs.countMessage(&t, sign)
		bs.storedBytes.Add(sign * (int64(len(t.Header))*int64(1+further) + int64(t.BodySize)))
		bs.memory.add(sign * int64(len(t.Header)+ackBytes+further*targetBytes))
		for _, to := range t.Targets {
			if box := bs.master.registry.boxOf(to.Queue); box != nil {
				box.intake.prepared.add(volume{sign, sign * int64(len(t.Header)+t.BodySize)})
				box.gate.open()
			}
		}
	}
}
