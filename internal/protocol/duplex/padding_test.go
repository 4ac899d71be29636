package duplex_test

import (
	"fmt"
	"io"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker"
	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/broker/policy"
	amqpwire "github.com/quorate/quorate/internal/codec/amqp"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A padded request has text in a field that no limit counts. Its object, or its blocked send, outlasts the request.
type padded struct {
	name    string // begins with that of the protocol
	request func(i int) []byte
}

var padding = strings.Repeat("x", 60_000)

func paddedAMQP() []padded {
	frame := func(body amqpwire.Composite) []byte { return amqpwire.AppendFrame(nil, 0, body, nil) }
	link := func(i int, role bool, address string, pad func(*amqpwire.Attach)) []byte {
		a := &amqpwire.Attach{Name: strconv.Itoa(i), Handle: uint32(i + 1), Role: role, InitialDeliveryCount: amqpwire.Some[uint32](0),
			Source: &amqpwire.Source{Address: amqpwire.Some(address)}, Target: &amqpwire.Target{Address: amqpwire.Some(address)}}
		pad(a)
		return frame(a)
	}
	entries := amqpwire.Map{{Key: amqpwire.Symbol("k"), Value: padding}}
	rejected := &amqpwire.Rejected{Error: &amqpwire.Error{Condition: "c", Description: padding, Info: entries}}
	var all []padded
	for name, pad := range map[string]func(*amqpwire.Attach){
		"name":       func(a *amqpwire.Attach) { a.Name += padding },
		"Qpid name":  func(a *amqpwire.Attach) { a.Name = "qpid-jms:sender:" + a.Name + padding },
		"properties": func(a *amqpwire.Attach) { a.Properties = entries },
		"options": func(a *amqpwire.Attach) {
			a.Source.Address.Value += "?a=" + padding
			a.Target.Address = a.Source.Address
		},
		"rejected": func(a *amqpwire.Attach) { a.Source.DefaultOutcome = rejected },
		"modified": func(a *amqpwire.Attach) { a.Source.DefaultOutcome = &amqpwire.Modified{MessageAnnotations: entries} },
		"shared": func(a *amqpwire.Attach) {
			a.Name, a.Source.Address, a.Source.Capabilities = a.Name+"|"+padding, amqpwire.Some("topic://t"), []amqpwire.Symbol{"shared"}
		},
	} {
		all = append(all,
			padded{"AMQP/sender/" + name, func(i int) []byte { return link(i, amqpwire.RoleSender, "q", pad) }},
			padded{"AMQP/receiver/" + name, func(i int) []byte { return link(i, amqpwire.RoleReceiver, "q", pad) }})
	}
	return append(all, padded{"AMQP/blocked transfer", func(i int) []byte {
		m := amqpwire.AppendMessage(nil, &amqpwire.Message{Body: amqpwire.Value{Value: "m"}})
		transfer := &amqpwire.Transfer{Handle: uint32(i + 1), DeliveryID: amqpwire.Some(uint32(i + 1)), DeliveryTag: []byte{1}, State: rejected}
		b, _ := amqpwire.AppendTransfer(link(i, amqpwire.RoleSender, "q", func(*amqpwire.Attach) {}), 0, transfer, m, 1<<20)
		return b
	}})
}

func paddedOpenWire(t *testing.T) []padded {
	q, path := &wire.Destination{Kind: wire.TypeQueue, Name: "q"}, []*wire.BrokerID{{Value: padding}}
	var all []padded
	for name, pad := range map[string]func(*wire.Message){
		"cluster":   func(m *wire.Message) { m.Cluster = path },
		"structure": func(m *wire.Message) { m.DataStructure = path[0] },
		"user":      func(m *wire.Message) { m.UserID = padding },
		"local": func(m *wire.Message) {
			m.TransactionID = &wire.LocalTransactionID{ConnectionID: wire.ConnectionID{Value: padding}, Value: m.ProducerID.SessionID}
		},
		"transaction": func(m *wire.Message) { m.OriginalTransactionID = &wire.XATransactionID{GlobalTransactionID: padding} },
	} {
		all = append(all, padded{"OpenWire/send/" + name, func(i int) []byte {
			from := &wire.ProducerID{ConnectionID: "c", SessionID: int64(i + 2), Value: 1}
			m := &wire.Message{Kind: wire.TypeBytesMessage, ProducerID: from, MessageID: &wire.MessageID{ProducerID: from, ProducerSequenceID: 1}, Destination: q}
			pad(m)
			return encodeOpenWire(t, m)
		}})
	}
	for name, pad := range map[string]func(*wire.ConsumerInfo){
		"client":    func(k *wire.ConsumerInfo) { k.ClientID = padding },
		"predicate": func(k *wire.ConsumerInfo) { k.AdditionalPredicate = path[0] },
	} {
		all = append(all, padded{"OpenWire/consumer/" + name, func(i int) []byte {
			k := &wire.ConsumerInfo{ConsumerID: &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: int64(i)}, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "in"}}
			pad(k)
			return encodeOpenWire(t, k)
		}})
	}
	return append(all, padded{"OpenWire/pull", func(i int) []byte {
		id := &wire.ConsumerID{ConnectionID: "c", SessionID: 1, Value: int64(i)}
		return append(encodeOpenWire(t, &wire.ConsumerInfo{ConsumerID: id, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: "in"}}),
			encodeOpenWire(t, &wire.MessagePull{ConsumerID: id, Destination: &wire.Destination{Kind: wire.TypeQueue, Name: padding}})...)
	}}, padded{"OpenWire/failed transaction", func(i int) []byte {
		return encodeOpenWire(t, &wire.MessageAck{ConsumerID: &wire.ConsumerID{ConnectionID: padding}, AckType: wire.AckStandard, TransactionID: &wire.LocalTransactionID{Value: int64(i)}})
	}})
}

func paddedSTOMP() (all []padded) {
	space := strings.Repeat(" ", 10_000)
	for name, address := range map[string]string{"space": "/queue/q%d" + space, "options": "/queue/q%d?a=" + padding[:10_000], "inner space": "/queue/" + space + "q%d", "list": "/queue/q%d," + space + ","} {
		all = append(all, padded{"STOMP/queue name/" + name, func(i int) []byte {
			return fmt.Appendf(nil, "SUBSCRIBE\nid:1\ndestination:"+address+"\n\n\x00UNSUBSCRIBE\nid:1\n\n\x00", i)
		}})
	}
	return all
}

func liveHeap() int {
	runtime.GC()
	runtime.GC() // empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func TestUncountedFieldsAreNotKept(t *testing.T) {
	const requests = 100
	for _, p := range protocols(t) {
		for _, c := range slices.Concat(paddedAMQP(), paddedOpenWire(t), paddedSTOMP()) {
			if !strings.HasPrefix(c.name, p.name) {
				continue
			}
			t.Run(c.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					settings := policy.Default()
					settings.QueueMessages = 1
					n := solo.Start(t, master.Config{Limits: master.Limits{SendTimeout: time.Hour}, Policies: policy.Set{Default: &policy.Entry{Policy: settings}}})
					server, client := connect()
					ended := make(chan error, 1)
					go func() { ended <- p.serve(t.Context(), server, n.Broker) }()
					go io.Copy(io.Discard, client)
					write := func(input []byte) {
						if _, err := client.Write(input); err != nil && c.name != "OpenWire/send/local" { // that id is refused
							t.Fatal(err)
						}
					}
					write(p.login)
					write(c.request(requests)) // fills the queue
					synctest.Wait()
					before := liveHeap()
					for i := range requests {
						write(c.request(i))
					}
					time.Sleep(time.Second) // virtual time
					if each := (liveHeap() - before) / requests; each > 9000 {
						t.Errorf("each request keeps %d bytes", each)
					}
					n.Broker.Stop(broker.ErrNotMaster)
					client.Close()
					<-ended
				})
			})
		}
	}
}

// A reply can repeat a long text of its request, so the number of unwritten replies is not enough.
func TestUnreadRepliesAreLimitedInBytes(t *testing.T) {
	requests := map[string]func(i int) []byte{
		"STOMP": func(int) []byte {
			return []byte("SEND\ndestination:/topic/t\nreceipt:" + padding[:10_000] + "\n\n\x00")
		},
		"AMQP": func(i int) []byte {
			return amqpwire.AppendFrame(nil, 0, &amqpwire.Attach{Name: padding, Handle: uint32(i + 1), Role: amqpwire.RoleSender, Target: &amqpwire.Target{}, InitialDeliveryCount: amqpwire.Some[uint32](0)}, nil)
		},
		"OpenWire": func(int) []byte {
			return encodeOpenWire(t, &wire.RemoveSubscriptionInfo{ResponseRequired: true, SubscriptionName: padding[:4000]})
		},
	}
	for _, p := range protocols(t)[:3] {
		synctest.Test(t, func(t *testing.T) {
			n := solo.Start(t, master.Config{})
			server, client := connect()
			ended := make(chan error, 1)
			go func() { ended <- p.serve(t.Context(), server, n.Broker) }()
			var accepted counter
			go func() {
				_, err := client.Write(p.login)
				for i := 0; err == nil; i++ {
					_, err = io.MultiWriter(client, &accepted).Write(requests[p.name](i))
				}
			}()
			time.Sleep(time.Second) // virtual time
			if got := accepted.Load(); got < 1<<20 || got > 8<<20 {
				t.Errorf("%s: the server has read %d bytes", p.name, got)
			}
			client.Close()
			<-ended
		})
	}
}
