package openwire

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	wire "github.com/quorate/quorate/internal/codec/openwire"
	"github.com/quorate/quorate/internal/testkit/memnet"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// A faultRecorder is a connection that records the errors reported to the operator.
type faultRecorder struct {
	solo.Conn
	faults chan<- string
}

func (w faultRecorder) Fault(err error) { w.faults <- err.Error() }

// serveWithFaults is like serve, but records the faults of each connection. It sends an empty
// string when a connection ends.
func serveWithFaults(t *testing.T, o Options) (address string, faults <-chan string) {
	reported := make(chan string, 100)
	n := solo.Start(t, master.Config{})
	return n.Serve(func(ctx context.Context, conn net.Conn) {
		_ = Serve(ctx, faultRecorder{conn.(solo.Conn), reported}, n.Clients(), o)
		reported <- ""
	}), reported
}

// ignoreFrameLimit lets the client send commands of any size, as ActiveMQ clients before 5.16.4 do.
func (p *peer) ignoreFrameLimit() {
	p.e.Use(wire.Options{Version: wire.Newest, Tight: true, Cache: true, CacheSize: 1024, StackTrace: true})
}

// TestFaults checks that a misbehaving client is disconnected and causes exactly one report to the
// operator. A clean disconnect causes none.
func TestFaults(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		address, faults := serveWithFaults(t, Options{Oldest: 3, MaxFrame: 1000, WarnOnClose: true})
		raw := func(b ...byte) func(*peer) {
			return func(p *peer) { _, _ = p.conn.Write(b) }
		}
		size := func(n int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(n)) }
		partial := &wire.PartialCommand{Part: make([]byte, 2000)}
		for name, c := range map[string]struct {
			in   bool // after the login
			do   func(*peer)
			want string
		}{
			"a frame of 2 GB":                   {do: raw(size(1<<31 - 1)...), want: "the limit is 32768"},
			"a frame without a size":            {do: raw(size(0)...), want: "invalid frame size 0"},
			"an unknown command":                {do: raw(append(size(2), 99, 0)...), want: "type 99 is unknown"},
			"half a command":                    {do: func(p *peer) { raw(append(size(9), 3)...)(p); p.conn.Close() }, want: "in the middle of a command"},
			"a second negotiation":              {do: func(p *peer) { p.write(&wire.WireFormatInfo{Version: 12}) }, want: "a second WireFormatInfo"},
			"a session before a login":          {do: func(p *peer) { p.write(&wire.SessionInfo{}) }, want: "received SessionInfo before the ConnectionInfo"},
			"a structure that is not a command": {in: true, do: func(p *peer) { p.write(&wire.BrokerID{}) }, want: "where a command is expected"},
			"a long command":                    {in: true, do: func(p *peer) { p.write(partial) }, want: "the limit is 1000"},
			"no ShutdownInfo":                   {in: true, do: func(p *peer) { p.conn.Close() }, want: "without a clean disconnect"},
			"a ShutdownInfo":                    {in: true, do: func(p *peer) { p.write(&wire.ShutdownInfo{}) }},
		} {
			p := dial(t, address, wire.Options{})
			p.ignoreFrameLimit()
			if c.in {
				p.mustSucceed(&wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: "c"}})
			}
			c.do(p)
			got := <-faults
			if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
				t.Errorf("%s: reported fault %q, want %q", name, got, c.want)
			}
			_, _ = io.Copy(io.Discard, p.conn)
			p.conn.Close()
			for ; got != ""; got = <-faults {
				if c.want == "" {
					t.Errorf("%s: unexpected additional fault %q", name, got)
				}
				c.want = ""
			}
		}
	})
}

// TestOldVersion checks that a client with a protocol version below the minimum is refused.
func TestOldVersion(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		address, faults := serveWithFaults(t, Options{Oldest: 9})
		conn := solo.Dial(t, address)
		info, err := wire.Options{Version: 8}.Info()
		if err != nil {
			t.Fatal(err)
		}
		b, err := wire.NewEncoder().Append(nil, info)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Write(b); err != nil {
			t.Fatal(err)
		}
		if got := <-faults; !strings.Contains(got, "version 8") || !strings.Contains(got, "the minimum is 9") {
			t.Errorf("reported fault %q, want the version and the minimum", got)
		}
	})
}

// TestSlowReader checks that the connection is closed if the client does not read within the write
// timeout.
func TestSlowReader(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		address, faults := serveWithFaults(t, Options{WriteTimeout: 50 * time.Millisecond})
		p := login(t, address, "c")
		p.consume("q", 1, 1000)
		sender := login(t, address, "sender")
		sender.send("q", strings.Repeat("x", 2*memnet.Window))
		if got := <-faults; !strings.Contains(got, "soWriteTimeout") {
			t.Errorf("reported fault %q, want soWriteTimeout", got)
		}
	})
}

// TestOversized sends messages that exceed the connector's frame size. The client receives an error
// and stays connected. If the connection were closed, the client would resend the message.
func TestOversized(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{MaxFrame: 100 << 10})
		p := login(t, address, "c")
		p.ignoreFrameLimit()
		long := strings.Repeat("x", 1<<20)
		if e := p.mustFail(p.message("q", long)); e.Class != "javax.jms.ResourceAllocationException" || !strings.Contains(e.Message, "102400") {
			t.Errorf("%+v", e)
		}
		p.send("q", "1")
		tx := &wire.LocalTransactionID{Value: 1}
		m := p.message("q", long)
		m.TransactionID = tx
		p.write(m) // asynchronous send
		if e := p.mustFail(&wire.TransactionInfo{TransactionID: tx, Step: wire.CommitOnePhase}); e.Class != "javax.jms.TransactionRolledBackException" || !strings.Contains(e.Message, "maxFrameSize") {
			t.Errorf("%+v", e)
		}
		p.write(p.message("q", long))
		if e := p.expect(wire.TypeConnectionError).(*wire.ConnectionError); !strings.Contains(e.Exception.Message, "maxFrameSize") {
			t.Errorf("%+v", e.Exception)
		}
		p.send("q", "2")
		p.consume("q", 1, 10)
		p.receive("1", "2")
	})
}

// TestAnswersBeforeTheLogin sends requests without logging in or reading the responses. The broker
// must stop reading after a small number of requests.
func TestAnswersBeforeTheLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		go func() { _ = Serve(t.Context(), server, nil, Options{}) }()
		info, err := wire.Options{Version: wire.Newest}.Info()
		if err != nil {
			t.Fatal(err)
		}
		e := wire.NewEncoder()
		var taken atomic.Int64
		send := func(d wire.Data) error {
			b, err := e.Append(nil, d)
			if err == nil {
				_, err = client.Write(b)
			}
			return err
		}
		if err := send(info); err != nil {
			t.Fatal(err)
		}
		e.Use(wire.Options{Version: wire.Newest})
		go func() {
			for send(&wire.KeepAliveInfo{ResponseRequired: true}) == nil {
				taken.Add(1)
			}
		}()
		synctest.Wait()
		if n := taken.Load(); n == 0 || n > maxPendingBeforeLogin {
			t.Errorf("%d commands were read", n)
		}
		client.Close()
	})
}

// A client that does not read must not make the broker queue replies without a limit.
func TestUnreadRepliesPauseReading(t *testing.T) {
	for name, command := range map[string]func(*peer) wire.Data{
		"error":   func(*peer) wire.Data { return &wire.ProducerInfo{} },
		"recover": func(*peer) wire.Data { return &wire.TransactionInfo{Step: wire.Recover} },
		"window": func(p *peer) wire.Data {
			m := p.message("t", "")
			m.Destination.Kind, m.Persistent, m.ResponseRequired = wire.TypeTopic, false, false
			p.mustSucceed(&wire.ProducerInfo{ProducerID: m.ProducerID, WindowSize: 1})
			return m
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, server := net.Pipe()
				defer client.Close()
				n := solo.Start(t, master.Config{})
				c := newConnection(server, n.Clients(), Options{Inactivity: -1}.withDefaults())
				p := &peer{t: t, conn: client, r: wire.NewReader(client), e: wire.NewEncoder(), id: "c"}
				n.Handle(server, func(context.Context, net.Conn) {
					c.read()
					<-c.Over
					c.CleanUp()
				})
				info, _ := c.offered().Info()
				p.write(info)
				p.r.Use(c.offered())
				p.e.Use(c.offered())
				p.expect(wire.TypeBrokerInfo)
				p.mustSucceed(&wire.ConnectionInfo{ConnectionID: &wire.ConnectionID{Value: p.id}})
				d := command(p)
				_ = client.SetWriteDeadline(time.Now().Add(time.Second))
				for range 3 * maxPendingResponses {
					b, _ := p.e.Append(nil, d)
					if _, err := client.Write(b); err != nil {
						break
					}
				}
				synctest.Wait()
				c.mu.Lock()
				defer c.mu.Unlock()
				if len(c.Queue) > 2*maxPendingResponses {
					t.Errorf("%d replies are queued", len(c.Queue))
				}
			})
		})
	}
}

// A Java client's reader may have to write before it reads again, so the sends within a window must not pause reading.
func TestProducerWindowDoesNotPauseReading(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		p, other := login(t, address, "c"), login(t, address, "other")
		m := p.message("t", "")
		m.Destination.Kind, m.Persistent = wire.TypeTopic, false
		p.mustSucceed(&wire.ProducerInfo{ProducerID: m.ProducerID, WindowSize: 64 << 20})
		p.consume("q", 1, 1)
		other.send("q", strings.Repeat("x", 2*memnet.Window))
		other.consume("end", 1, 1)
		sends, last := slices.Repeat([]wire.Data{m}, maxPendingResponses), p.message("end", "last")
		synctest.Wait()
		p.write(sends...)
		synctest.Wait()
		p.write(m, last)
		other.receive("last")
		for used := (maxPendingResponses+1)*windowSize(m) + windowSize(last); used != 0; {
			used -= int64(p.response().(*wire.ProducerAck).Size)
		}
	})
}
