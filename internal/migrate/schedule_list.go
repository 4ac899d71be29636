package migrate

import (
	"bytes"
	"cmp"
	"context"
	"strings"
	"time"

	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// eachJob calls f for each message that a broker has scheduled.
//
// ActiveMQ sends its list without flow control, and drops due jobs while its memory is full. A queue would hold the
// replies until their acknowledgement. A topic with synchronous dispatch and an unreachable prefetch limit releases
// each reply when it is written to the socket, so a slow network only slows the list.
//
// The topic keeps its name, because ActiveMQ can create a dead letter queue for each name. Each list recreates the
// topic, because a recovery policy would replay earlier replies.
func (conn *connection) eachJob(ctx context.Context, f func(*job), interval ...wire.Property) (err error) {
	kind, number, info, read := wire.TypeTempTopic, int64(0), &wire.ConsumerInfo{PrefetchSize: 1 << 30}, (*consumer).streamJobs
	if conn.isQuorate() {
		kind, number, info, read = wire.TypeTempQueue, conn.nextNumber(), &wire.ConsumerInfo{DispatchAsync: true}, (*consumer).pullJobs
	}
	if info.Destination, err = conn.createNumbered(ctx, kind, number); err != nil {
		return err
	}
	defer func() {
		err = cmp.Or(err, conn.Ask(ctx, &wire.DestinationInfo{ConnectionID: conn.ID(), Destination: info.Destination, OperationType: wire.RemoveDestination}))
	}()
	request, err := conn.newSchedulerRequest(info.Destination, append(interval, wire.Property{Name: propAction, Value: "BROWSE"}, wire.Property{Name: propDue, Value: true}))
	if err != nil {
		return err
	}
	r, err := conn.subscribe(ctx, info)
	if err != nil {
		return err
	}
	return cmp.Or(read(r, ctx, request, f), r.close(ctx))
}

// streamJobs reads ActiveMQ's list while the request runs. The response follows the last reply.
func (r *consumer) streamJobs(ctx context.Context, request *wire.Message, f func(*job)) error {
	response := make(chan error, 1)
	err := r.conn.Send(request, func(err error) {
		response <- err
		r.conn.handle(&wire.MessageDispatch{ConsumerID: r.info.ConsumerID}) // marks the end
	})
	if err != nil {
		return err
	}
	for {
		stalled := time.AfterFunc(cmp.Or(r.conn.patience, blockedTimeout), func() { r.conn.Break(errListBlocked) })
		d, err := r.next(ctx)
		stalled.Stop()
		if err != nil {
			return err
		}
		if d.Message == nil {
			break
		}
		f(listedJob(d.Message))
	}
	// ActiveMQ refuses the pull if it has removed the consumer, for example as a slow one. The list is then incomplete.
	return cmp.Or(<-response, r.conn.Ask(ctx, &wire.MessagePull{ConsumerID: r.info.ConsumerID, Destination: r.info.Destination}))
}

// pullJobs reads Quorate's list. Quorate lists a repeating job again if it fires during the listing. Its job ids are
// unique, unlike those of ActiveMQ, so only the first listing counts.
func (r *consumer) pullJobs(ctx context.Context, request *wire.Message, f func(*job)) error {
	seen := map[string]bool{}
	err := r.conn.Ask(ctx, request)
	for err == nil {
		var b *batch
		if b, err = r.nextBatch(ctx); err != nil || len(b.messages) == 0 {
			break
		}
		for _, d := range b.messages {
			if j := listedJob(d.Message); !seen[j.id] {
				seen[j.id] = true
				f(j)
			}
		}
		err = r.conn.Ask(ctx, r.newAck(b.messages, nil))
	}
	return err
}

// listedJob returns the job of a reply, even if it is unreadable.
func listedJob(m *wire.Message) *job {
	j, err := readJob(m)
	j.unreadable = err
	return j
}

// ActiveMQ reports neither its free memory nor the size of a message in advance, so the command can only warn.
const dueJobsWarning = "With sendFailIfNoSpace, ActiveMQ discards scheduled messages that become due while its memory is full, and listing or moving large messages can fill it: " +
	`turn that option off first, or search its log for "Failed to send scheduled message"`

var expiredJobs = Left{"scheduled messages", "ActiveMQ does not list some, because they are older than their time to live, and each attempt has added a dead letter " +
	"with the JMSType Advisory: let it deliver them and run this again, or stop it and run quorate import"}

// discountReplies keeps the dead letters of a list from counting as progress, because each pass creates more of them.
// ActiveMQ's reply for a job that is older than its time to live expires, and processNonPersistent keeps it.
func (m *mover) discountReplies(b *batch) {
	for _, d := range b.messages {
		if d.Message.JMSType != "Advisory" || !bytes.Contains(d.Message.Properties, []byte(propJob)) {
			continue
		}
		m.moved--
		if to := d.Message.OriginalDestination; to != nil && strings.HasPrefix(to.Name, m.from.ID().Value) {
			m.leave(expiredJobs)
		}
	}
}
