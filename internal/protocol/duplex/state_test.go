package duplex_test

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/broker/master"
	amqpwire "github.com/quorate/quorate/internal/codec/amqp"
	mqttwire "github.com/quorate/quorate/internal/codec/mqtt"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A keptObject is an object of a protocol that the broker does not count.
type keptObject struct {
	name        string // begins with that of the protocol
	login       []byte // nil: that of the protocol
	create, end func(i int) []byte
}

func keptObjects(t *testing.T) []keptObject {
	name := func(i int) string { return strconv.Itoa(i) + padding[:900] }
	local := func(i int) *wire.LocalTransactionID {
		return &wire.LocalTransactionID{ConnectionID: wire.ConnectionID{Value: name(0)}, Value: int64(i)}
	}
	step := func(s wire.TransactionStep) func(int) []byte {
		return func(i int) []byte { return encodeOpenWire(t, &wire.TransactionInfo{TransactionID: local(i), Step: s}) }
	}
	stomp := func(format string) func(int) []byte {
		return func(i int) []byte { return fmt.Appendf(nil, format+"\n\n\x00", name(i)+padding[:4000]) }
	}
	alias := func(topic string) func(int) []byte {
		return func(i int) []byte {
			p := &mqttwire.Publish{Topic: topic, Properties: (&mqttwire.Properties{TopicAlias: uint16(i%64 + 1)}).Set(mqttwire.TopicAlias)}
			return p.Append(nil, mqttwire.V5)
		}
	}
	// connection returns a function that encodes the commands of a new connection, and its first bytes.
	connection := func(o wire.Options, login ...wire.Data) (encode func(wire.Data) []byte, first []byte) {
		e := wire.NewEncoder()
		encode = func(d wire.Data) []byte { return must(e.Append(nil, d)) }
		first = encode(must(o.Info()))
		e.Use(o)
		for _, d := range login {
			first = append(first, encode(d)...)
		}
		return encode, first
	}
	id := &wire.ConnectionID{Value: "c"}
	_, bridge := connection(wire.Options{Version: 12}, &wire.BrokerInfo{NetworkConnection: true}, &wire.ConnectionInfo{ConnectionID: id, FailoverReconnect: true})
	var cached func(wire.Data) []byte
	return []keptObject{
		{"OpenWire/session", nil, func(i int) []byte {
			return encodeOpenWire(t, &wire.ConsumerControl{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: int64(i)}})
		}, func(i int) []byte {
			return encodeOpenWire(t, &wire.RemoveInfo{ObjectID: &wire.SessionID{ConnectionID: "c", Value: int64(i)}})
		}},
		{"OpenWire/empty transaction", nil, step(wire.Begin), step(wire.Rollback)},
		{"OpenWire/transaction", nil, func(i int) []byte {
			return encodeOpenWire(t, &wire.MessageAck{ConsumerID: &wire.ConsumerID{ConnectionID: "c"}, AckType: wire.AckStandard, TransactionID: local(i)})
		}, step(wire.Rollback)},
		{"OpenWire/refused replay", bridge, func(i int) []byte {
			return encodeOpenWire(t, &wire.TransactionInfo{TransactionID: &wire.XATransactionID{GlobalTransactionID: name(i)}})
		}, nil},
		{"OpenWire/cache", []byte{}, func(i int) (first []byte) {
			if i == 0 {
				cached, first = connection(wire.Options{Version: 12, Cache: true, CacheSize: 1024}, &wire.ConnectionInfo{ConnectionID: id, ClientID: "c"})
			}
			return append(first, cached(&wire.SessionInfo{SessionID: &wire.SessionID{ConnectionID: padding, Value: int64(i)}})...)
		}, nil},
		{"STOMP/transaction", nil, stomp("BEGIN\ntransaction:%s"), stomp("ABORT\ntransaction:%s")},
		{"STOMP/temporary name", nil, stomp("SEND\ndestination:/topic/t\nreply-to:/temp-topic/%s"), nil},
		{"AMQP/control link", nil, func(i int) []byte {
			return amqpwire.AppendFrame(nil, 0, &amqpwire.Attach{Name: name(i), Handle: uint32(i + 1), Role: amqpwire.RoleSender, Coordinator: &amqpwire.Coordinator{}}, nil)
		}, func(i int) []byte {
			return amqpwire.AppendFrame(nil, 0, &amqpwire.Detach{Handle: uint32(i + 1), Closed: true}, nil)
		}},
		{"MQTT/alias", (&mqttwire.Connect{Version: mqttwire.V5, ClientID: "c"}).Append(nil, mqttwire.V5), alias("$" + padding), alias("t")},
	}
}

// With a budget of 2 MiB, one connection may keep three eighths of it.
func TestKeptObjectsShareOneLimit(t *testing.T) {
	for _, p := range protocols(t) {
		for _, c := range keptObjects(t) {
			if !strings.HasPrefix(c.name, p.name) {
				continue
			}
			if c.login == nil {
				c.login = p.login
			}
			solo.Run(t, c.name, func(t *testing.T) {
				n := solo.Start(t, master.Config{Limits: master.Limits{Budget: budget.NewOfSize(3<<20, 2<<20)}})
				// accepted returns how many requests a new connection sends before its refusal.
				accepted := func(most int, requests ...func(int) []byte) (i int) {
					server, client := connect()
					ended := make(chan error, 1)
					go func() { ended <- p.serve(t.Context(), server, n.Broker) }()
					var refused counter
					go io.Copy(writerFunc(func(reply []byte) {
						if bytes.Contains(reply, []byte("(broker.memory)")) {
							refused.Add(1)
						}
					}), client)
					defer func() { client.Close(); <-ended }()
					for input := c.login; i < most; i++ {
						for _, request := range requests {
							input = append(slices.Clip(input), request(i)...)
						}
						_, err := client.Write(input)
						if synctest.Wait(); refused.Load() > 0 {
							break
						} else if input = nil; err != nil {
							t.Fatalf("request %d: %v", i, err)
						}
					}
					return i
				}
				first := accepted(2000, c.create)
				if first < 10 || first == 2000 {
					t.Fatalf("%d objects were accepted", first)
				}
				if again := accepted(2000, c.create); again != first {
					t.Errorf("the next connection could create %d objects instead of %d", again, first)
				}
				if c.end != nil && accepted(2*first, c.create, c.end) < 2*first {
					t.Error("objects that have ended still count")
				}
			})
		}
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

type writerFunc func([]byte)

func (f writerFunc) Write(p []byte) (int, error) {
	f(p)
	return len(p), nil
}
