package edge_test

import (
	"context"
	"iter"
	"reflect"
	"testing"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A subject has one object of each type that protocols use.
type subject struct {
	t        *testing.T
	client   *client
	delivery *broker.Delivery
	tx       broker.Tx
	results  outcome // receives the calls of the callbacks
	awaited  int
}

func newSubject(t *testing.T, b broker.Broker) *subject {
	c, err := dial(t, b, broker.ConnInfo{ID: "connection", ClientID: "id"})
	check(t, err)
	c.send(nil, stored(q, "m"))
	c.subscribe(broker.Spec{Destination: q, ID: "consumer", Prefetch: 1})
	return &subject{t: t, client: c, delivery: await(t, c.got), tx: c.begin(), results: newOutcome()}
}

func (s *subject) receivers() []any { return []any{s.client.Conn, s.delivery.Sub, s.tx, s.delivery} }

// argument returns a valid argument of the given type.
func (s *subject) argument(typ reflect.Type) reflect.Value {
	for _, v := range append(s.receivers(),
		q, stored(q, "argument"), broker.Spec{Destination: q}, &broker.Spec{Destination: q}, message.TempQueue, store.Xid{Format: 1, Global: "g"}, "name", []string{"name"}, 1, uint64(1),
		func() {}, func() int { return 1 }, s.results.done, func(_ []error, err error) { s.results <- err }, func(_ bool, err error) { s.results <- err }, context.Background(), &broker.Error{Kind: broker.KindNotFound},
	) {
		if value := reflect.ValueOf(v); value.Type().AssignableTo(typ) {
			if typ.Kind() == reflect.Func && typ.NumIn() > 0 {
				s.awaited++
			}
			return value
		}
	}
	return reflect.Zero(typ)
}

// call calls a method, and returns the parts of its results that must not depend on the node.
func (s *subject) call(receiver int, name string) (results []any) {
	method := reflect.ValueOf(s.receivers()[receiver]).MethodByName(name)
	var args []reflect.Value
	for i := range method.Type().NumIn() {
		args = append(args, s.argument(method.Type().In(i)))
	}
	for _, v := range method.Call(args) {
		switch r := v.Interface().(type) {
		case error:
			results, s.awaited = append(results, broker.KindOf(r)), 0
		case nil, bool, int, uint64, string, []string, broker.Spec, []broker.Unacked, iter.Seq2[broker.Retained, error]:
			results = append(results, r)
		}
	}
	for range s.awaited {
		if err := await(s.t, s.results); err != nil {
			results = append(results, broker.KindOf(err))
		}
	}
	if name != "Close" {
		s.client.alive()
	}
	return results
}

// TestEveryMethodWorksOnAnEdge calls each exported method on the master and on an edge, and compares
// the results.
func TestEveryMethodWorksOnAnEdge(t *testing.T) {
	for i, typ := range []reflect.Type{reflect.TypeFor[broker.FullConn](), reflect.TypeFor[broker.Subscription](), reflect.TypeFor[broker.Tx](), reflect.TypeFor[broker.Dispatch]()} {
		for m := range typ.NumMethod() {
			name := typ.Method(m).Name
			simulate(t, typ.Name()+"."+name, func(t *testing.T) {
				direct, relayed := solo.Start(t, master.Config{}), solo.Start(t, master.Config{}).AddEdge("a")
				want, got := newSubject(t, direct.Broker).call(i, name), newSubject(t, relayed).call(i, name)
				if !reflect.DeepEqual(got, want) {
					t.Errorf("the edge returns %v, and the master %v", got, want)
				}
			})
		}
	}
}
