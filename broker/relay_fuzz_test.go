package broker

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"reflect"
	"testing"

	"github.com/quorate/quorate/broker/queue"
)

func sampleRequests() []wireRequest {
	m := persistent(queueNamed("q"), "body")
	call := func(method string, sub uint64, arg any) wireRequest {
		return wireRequest{kind: requestCall, sub: sub, text: method, value: encodeValue(arg)}
	}
	all := []wireRequest{
		call("Connect", 0, wireLogin{ClientID: "id"}), call("Subscribe", 1, Spec{Destination: m.Destination}),
		{kind: requestSend, flags: flagOrdered | flagTracked, msg: m, producer: Producer{Name: "p", Sequence: 1}},
		{kind: requestSend, flags: flagOrdered, msg: m, tx: 2},
		{kind: requestSettle, sub: 1, tx: 2, ids: []uint64{1, 3}}, {kind: requestWithdraw, sub: 1, ids: []uint64{1}}, {kind: requestCommit, tx: 2},
		{kind: requestFail, tx: 4, value: encodeValue(toWireError(ErrTorn))}, {kind: requestRollback, tx: 4},
		{kind: requestPrefetch, sub: 1, args: [4]int64{3}}, {kind: requestFlow, sub: 1, args: [4]int64{3, 0, 1}},
		{kind: requestWritten, args: [4]int64{10}}, {kind: requestSuspend, sub: 1, args: [4]int64{10}},
		{kind: requestUnsubscribe, sub: 1}, {kind: requestEcho},
		// An edge never sends these.
		{kind: requestRollback}, {kind: requestFail}, {kind: requestCommit}, {kind: 200},
		call("Subscribe", 2, Spec{Destination: m.Destination}), {kind: requestSettle, sub: 2, ids: []uint64{9, 1}, args: [4]int64{200}},
		call("Connect", 0, wireLogin{}), call("RefuseSession", 0, nil), call("CountRefused", 0, nil), call("Unknown", 0, 1), call("Close", 0, none{}),
	}
	for i := range all {
		all[i].conn, all[i].number = 1, uint64(i+1)
	}
	return all
}

func encodeRequest(q *wireRequest) []byte {
	b := q.appendFields(nil)
	if q.kind == requestSend {
		b = append(b, q.msg.Body...)
	}
	return b
}

func FuzzRelayRequest(f *testing.F) {
	for _, q := range sampleRequests() {
		f.Add(encodeRequest(&q))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var q, again wireRequest
		if q.decode(data, bytes.Clone) != nil {
			return
		}
		encoded := encodeRequest(&q)
		if err := again.decode(encoded, bytes.Clone); err != nil || !bytes.Equal(encodeRequest(&again), encoded) {
			t.Fatalf("%+v was read back as %+v, %v", q, again, err)
		}
	})
}

func FuzzRelayAnswer(f *testing.F) {
	f.Add((&answer{number: 1, flags: answerRefused, err: &Error{Kind: KindNotFound, Op: "commit", Err: ErrNoBranch}}).appendFields(nil))
	f.Add(append((&answer{number: 2}).appendFields(nil), encodeValue("result")...))
	f.Fuzz(func(t *testing.T, data []byte) {
		var a, again answer
		if a.decode(data) != nil {
			return
		}
		err := again.decode(append(a.appendFields(nil), a.result...))
		if err != nil || again.number != a.number || again.flags != a.flags || KindOf(again.err) != KindOf(a.err) || !bytes.Equal(again.result, a.result) {
			t.Fatalf("%+v was read back as %+v, %v", a, again, err)
		}
	})
}

func FuzzRelayDelivery(f *testing.F) {
	advisory := volatileMessage(topicNamed("t"), "")
	advisory.Attached = &Event{Consumer: &Subscription{}, Message: persistent(queueNamed("q"), "body")}
	for _, d := range []*Delivery{{End: true}, {ID: 3, Message: persistent(queueNamed("q"), ""), Destination: queueNamed("other")}, {Message: advisory}} {
		f.Add(appendDelivery(nil, 1, 2, d, originOf(d)))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _, d, err := decodeDelivery(data, bytes.Clone)
		if err != nil {
			return
		}
		if d.End == (d.Message != nil) {
			t.Fatalf("End is %v with the message %v", d.End, d.Message)
		}
		claims, err := decodeClaims(appendClaim(nil, d, false))
		if err != nil || len(claims) != 1 || claims[0].id != d.ID || claims[0].place != d.remote.place {
			t.Fatalf("the claim for %+v was read back as %+v, %v", d, claims, err)
		}
	})
}

func sampleClaims() []byte {
	stored := &Delivery{ID: 1, remote: &origin{queue: 1, place: queue.Place{Seq: 1}, flags: deliveryHoldsCredit}}
	return appendClaim(appendClaim(nil, stored, false), &Delivery{ID: 2, Destination: topicNamed("t"), remote: &origin{flags: deliveryVolatile}}, true)
}

func FuzzRelayClaims(f *testing.F) {
	f.Add(sampleClaims())
	f.Fuzz(func(t *testing.T, data []byte) {
		claims, err := decodeClaims(data)
		if err != nil {
			return
		}
		var encoded []byte
		for _, c := range claims {
			encoded = appendClaim(encoded, &Delivery{ID: c.id, Count: c.count, Destination: c.dest, remote: &c.origin}, false)
		}
		if again, err := decodeClaims(encoded); err != nil || !reflect.DeepEqual(again, claims) {
			t.Fatalf("%+v was read back as %+v, %v", claims, again, err)
		}
	})
}

func appendFrame(b []byte, typ byte, payload []byte) []byte {
	return append(append(binary.AppendUvarint(b, uint64(1+len(payload))), typ), payload...)
}

// FuzzRelayStream passes a whole stream to a master with a closed gate. The master must not panic, and
// must release all connections when the stream ends.
func FuzzRelayStream(f *testing.F) {
	saved := savedConn{Number: 2, Subs: []savedSub{{Number: 1, Spec: Spec{Destination: queueNamed("q")}, Claims: sampleClaims()}}}
	stream := appendFrame(appendFrame(nil, frameJoin, encodeValue(joinFrame{Session: firstSession, Conns: 1})), frameResume, encodeValue(saved))
	for _, q := range sampleRequests() {
		stream = appendFrame(stream, frameRequest, encodeRequest(&q))
	}
	f.Add(appendFrame(stream, framePing, []byte{1}))
	f.Fuzz(func(t *testing.T, data []byte) {
		r := newRig(t, func(c *Config) { c.MasterID, c.Gated, c.Shards = 1, true, 1 })
		near, far := net.Pipe()
		served, written := make(chan error, 1), make(chan struct{})
		go func() { served <- r.b.ServeEdge(far, "a") }()
		go func() { _, _ = io.Copy(io.Discard, near) }()
		go func() {
			defer close(written)
			_, _ = near.Write(data) // the master may end the stream first
			_, _ = near.Write(appendFrame(nil, framePing, nil))
		}()
		expected := func() []string {
			select {
			case <-written:
				return nil
			default:
				return []string{"a"}
			}
		}
		if err := r.b.AwaitEdges(t.Context(), expected); err != nil {
			t.Fatal(err)
		}
		<-written
		r.until("the requests have started", func() bool { return !r.b.hasQueuedRequests() })
		near.Close()
		await(t, served)
		r.until("the connections are released", func() bool { return r.b.CheckEmpty() == nil })
	})
}

func (b *Broker) hasQueuedRequests() (queued bool) {
	for _, rl := range b.current().relays.list() {
		for _, rc := range rl.connections() {
			rc.mu.Lock()
			queued = queued || len(rc.queue) > 0
			rc.mu.Unlock()
		}
	}
	return queued
}
