package master

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"reflect"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/queue"
	"github.com/quorate/quorate/internal/broker/relaywire"
)

func sampleRequests() []relaywire.Request {
	m := persistent(queueNamed("q"), "body")
	call := func(method string, sub uint64, arg any) relaywire.Request {
		return relaywire.Request{Kind: relaywire.RequestCall, Sub: sub, Text: method, Value: relaywire.Encode(arg)}
	}
	all := []relaywire.Request{
		call("Connect", 0, relaywire.Login{ClientID: "id"}), call("Subscribe", 1, broker.Spec{Destination: m.Destination}),
		{Kind: relaywire.RequestSend, Flags: relaywire.FlagOrdered | relaywire.FlagTracked, Message: m, Producer: broker.Producer{Name: "p", Sequence: 1}},
		{Kind: relaywire.RequestSend, Flags: relaywire.FlagOrdered, Message: m, Tx: 2},
		{Kind: relaywire.RequestSettle, Sub: 1, Tx: 2, IDs: []uint64{1, 3}}, {Kind: relaywire.RequestWithdraw, Sub: 1, IDs: []uint64{1}}, {Kind: relaywire.RequestCommit, Tx: 2},
		{Kind: relaywire.RequestFail, Tx: 4, Value: relaywire.Encode(relaywire.ToError(broker.ErrTorn))}, {Kind: relaywire.RequestRollback, Tx: 4},
		{Kind: relaywire.RequestPrefetch, Sub: 1, Args: [4]int64{3}}, {Kind: relaywire.RequestFlow, Sub: 1, Args: [4]int64{3, 0, 1}},
		{Kind: relaywire.RequestWritten, Args: [4]int64{10}}, {Kind: relaywire.RequestSuspend, Sub: 1, Args: [4]int64{10}},
		{Kind: relaywire.RequestUnsubscribe, Sub: 1}, {Kind: relaywire.RequestEcho},
		// An edge never sends these.
		{Kind: relaywire.RequestRollback}, {Kind: relaywire.RequestFail}, {Kind: relaywire.RequestCommit}, {Kind: 200},
		call("Subscribe", 2, broker.Spec{Destination: m.Destination}), {Kind: relaywire.RequestSettle, Sub: 2, IDs: []uint64{9, 1}, Args: [4]int64{200}},
		call("Connect", 0, relaywire.Login{}), call("RefuseSession", 0, nil), call("CountRefused", 0, nil), call("Unknown", 0, 1), call("Close", 0, relaywire.None{}),
	}
	for i := range all {
		all[i].Conn, all[i].Number = 1, uint64(i+1)
	}
	return all
}

func encodeRequest(q *relaywire.Request) []byte {
	b := q.AppendFields(nil)
	if q.Kind == relaywire.RequestSend {
		b = append(b, q.Message.Body...)
	}
	return b
}

func FuzzRelayRequest(f *testing.F) {
	for _, q := range sampleRequests() {
		f.Add(encodeRequest(&q))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var q, again relaywire.Request
		if q.Decode(data, bytes.Clone) != nil {
			return
		}
		encoded := encodeRequest(&q)
		if err := again.Decode(encoded, bytes.Clone); err != nil || !bytes.Equal(encodeRequest(&again), encoded) {
			t.Fatalf("%+v was read back as %+v, %v", q, again, err)
		}
	})
}

func FuzzRelayAnswer(f *testing.F) {
	f.Add((&relaywire.Answer{Number: 1, Flags: relaywire.AnswerRefused, Err: relaywire.ToError(&broker.Error{Kind: broker.KindNotFound, Op: "commit", Err: broker.ErrNoBranch})}).AppendFields(nil))
	f.Add(append((&relaywire.Answer{Number: 2}).AppendFields(nil), relaywire.Encode("result")...))
	f.Fuzz(func(t *testing.T, data []byte) {
		var a, again relaywire.Answer
		if a.Decode(data) != nil {
			return
		}
		err := again.Decode(append(a.AppendFields(nil), a.Result...))
		if err != nil || again.Number != a.Number || again.Flags != a.Flags || !reflect.DeepEqual(relaywire.FromError(again.Err), relaywire.FromError(a.Err)) || !bytes.Equal(again.Result, a.Result) {
			t.Fatalf("%+v was read back as %+v, %v", a, again, err)
		}
	})
}

func FuzzRelayDelivery(f *testing.F) {
	advisory := volatileMessage(topicNamed("t"), "")
	advisory.Attached = &broker.Advisory{Consumer: new(broker.Spec), Message: persistent(queueNamed("q"), "body")}
	for _, d := range []*broker.Delivery{{End: true}, {ID: 3, Message: persistent(queueNamed("q"), ""), Destination: queueNamed("other")}, {Message: advisory}} {
		f.Add(relaywire.AppendDelivery(nil, 1, 2, d, 0, relaywire.Origin{}))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		d := new(broker.Delivery)
		w, err := relaywire.DecodeDelivery(d, data, bytes.Clone)
		if err != nil {
			return
		}
		if d.End == (d.Message != nil) {
			t.Fatalf("End is %v with the message %v", d.End, d.Message)
		}
		claims, err := relaywire.DecodeClaims((&relaywire.Claim{Origin: w.Origin, ID: d.ID, Dest: d.Destination}).Append(nil))
		if err != nil || len(claims) != 1 || claims[0].ID != d.ID || claims[0].Place != w.Place {
			t.Fatalf("the claim for %+v was read back as %+v, %v", d, claims, err)
		}
	})
}

func sampleClaims() []byte {
	stored := relaywire.Claim{ID: 1, Queue: 1, Place: queue.Place{Seq: 1}, Flags: relaywire.DeliveryHoldsCredit}
	volatile := relaywire.Claim{ID: 2, Dest: topicNamed("t"), Flags: relaywire.DeliveryVolatile | relaywire.DeliveryWeak}
	return volatile.Append(stored.Append(nil))
}

func FuzzRelayClaims(f *testing.F) {
	f.Add(sampleClaims())
	f.Fuzz(func(t *testing.T, data []byte) {
		claims, err := relaywire.DecodeClaims(data)
		if err != nil {
			return
		}
		var encoded []byte
		for _, c := range claims {
			encoded = c.Append(encoded)
		}
		if again, err := relaywire.DecodeClaims(encoded); err != nil || !reflect.DeepEqual(again, claims) {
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
	saved := relaywire.SavedConn{Number: 2, Subs: []relaywire.SavedSub{{Number: 1, Spec: relaywire.SavedSpec{Spec: broker.Spec{Destination: queueNamed("q")}}, Claims: sampleClaims()}}}
	stream := appendFrame(appendFrame(nil, relaywire.FrameJoin, relaywire.Encode(relaywire.Join{Session: relaywire.FirstSession, Conns: 1})), relaywire.FrameResume, relaywire.Encode(saved))
	for _, q := range sampleRequests() {
		stream = appendFrame(stream, relaywire.FrameRequest, encodeRequest(&q))
	}
	f.Add(appendFrame(stream, relaywire.FramePing, []byte{1}))
	f.Fuzz(func(t *testing.T, data []byte) {
		r := newRig(t, func(c *Config) { c.MasterID, c.Gated, c.Shards = 1, true, 1 })
		near, far := net.Pipe()
		served, written := make(chan error, 1), make(chan struct{})
		go func() { served <- r.b.ServeEdge(far, "a") }()
		go func() { _, _ = io.Copy(io.Discard, near) }()
		go func() {
			defer close(written)
			_, _ = near.Write(data) // the master may end the stream first
			_, _ = near.Write(appendFrame(nil, relaywire.FramePing, nil))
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

func TestRelayedAdvisorySharesItsBodyWithItsEvent(t *testing.T) {
	const body = "the included body"
	about, advisory := persistent(queueNamed("q"), ""), volatileMessage(topicNamed("t"), "")
	about.Body, advisory.Body, advisory.Attached = []byte(body), []byte(body), &broker.Advisory{Message: about}
	d := &broker.Delivery{Message: advisory}
	frame := append(relaywire.AppendDelivery(nil, 1, 2, d, 0, relaywire.Origin{}), body...)
	if n := bytes.Count(frame, []byte(body)); n != 1 {
		t.Errorf("the frame has %d copies of the body, want 1", n)
	}
	d = new(broker.Delivery)
	_, err := relaywire.DecodeDelivery(d, frame, bytes.Clone)
	if err != nil {
		t.Fatal(err)
	}
	if got := d.Message.Attached.(*broker.Advisory).Message.Body; string(got) != body || &got[0] != &d.Message.Body[0] {
		t.Errorf("the event has its own body %q", got)
	}
}
