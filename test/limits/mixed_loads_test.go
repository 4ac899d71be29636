//go:build linux

package limits

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/base/limits"
	"github.com/quorate/quorate/internal/base/wording"
	"github.com/quorate/quorate/internal/testkit/wire"
)

// A burden is one heavy load of TestMixedLoads.
type burden struct {
	text       string
	prepare    func(*testing.T, *flood) // runs before any load starts, and must succeed; may be nil
	start      func(*flood)             // logs in the clients, and launches their work
	calls      []call                   // the requests of a management load
	fillsStore bool
}

// burdens has the kinds of loads. Each kind draws its protocol and its sizes. Loads are set up in this order, because a full
// store has no space for a backlog, and thousands of connections may leave no memory for another login.
var burdens = []struct {
	name string
	draw func(dice) burden
}{
	{"large", func(d dice) burden { return d.stream(d.producers(dialects, d.between(4, 60), d.large())) }},
	{"medium", func(d dice) burden { return d.stream(d.producers(dialects, d.between(100, 600), d.medium())) }},
	{"tiny", func(d dice) burden { return d.stream(d.producers(dialects, d.between(20, 600), d.tiny())) }},
	{"properties", dice.manyProperties},
	{"transactions", dice.transactions},
	{"stalled", func(d dice) burden { return d.slowConsumers(stalls) }},
	{"unacknowledged", func(d dice) burden { return d.slowConsumers(hoards) }},
	{"fan-out", dice.fanOut},
	{"batches", dice.batches},
	{"selectors", dice.selectors},
	{"browsing", dice.browsing},
	{"previews", dice.previews},
	{"full store", func(d dice) burden { return d.fullStore(d.producers(dialects, d.between(200, 800), d.belowLarge())) }},
	{"full store with sessions", dice.blockedSessions},
	{"connections", dice.connections},
}

// A dice draws the parameters of one load.
type dice struct {
	*rand.Rand
	limit int // bytes of memory for each node
	queue target
}

// randomOf returns a generator whose first numbers are unrelated to those of the next seed.
func randomOf(seed uint64) *rand.Rand {
	return rand.New(rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, seed))))
}

// between returns a number from low to high, and each order of magnitude equally often.
func (d dice) between(low, high int) int {
	return int(math.Round(float64(low) * math.Pow(float64(high)/float64(low), d.Float64())))
}

func (d dice) oneOf[T any](choices ...T) T { return choices[d.IntN(len(choices))] }
func (d dice) flip() bool                  { return d.oneOf(false, true) }

// These methods draw the size of a body.
func (d dice) tiny() int       { return d.between(1, 200) }
func (d dice) small() int      { return d.between(1000, 100_000) }
func (d dice) medium() int     { return d.between(100_000, 1<<20) }
func (d dice) belowLarge() int { return d.oneOf(d.small(), d.medium(), d.medium()) }
func (d dice) anySize() int    { return d.oneOf(d.tiny(), d.small(), d.medium(), d.large()) }

func (d dice) large() int {
	const headers = 4 << 10
	most := int(limits.LargestFrame(limits.DefaultMemory(int64(d.limit)), int64(d.limit))) - headers
	return d.oneOf(most, d.between(1<<20, most))
}

// producers returns producers that together offer the node one and a half times its memory, or more.
func (d dice) producers(via []*dialect, connections, size int) *production {
	return &production{via: d.oneOf(via...), to: d.queue, connections: connections, sessions: 1, size: size,
		persistent: d.flip(), confirmed: d.flip(), messages: max(d.limit*3/2/connections/size, 3)}
}

// stream sends to a queue that has either fast consumers or none.
func (d dice) stream(p *production) burden {
	if d.flip() {
		return burden{text: p.String(), start: func(f *flood) { f.produce(p) }}
	}
	return withConsumers(p, &subscription{via: d.oneOf(dialects...), from: p.to, connections: d.between(1, 8), consumers: 1, habit: acknowledges})
}

func withConsumers(p *production, s *subscription) burden {
	return burden{text: fmt.Sprint(p, " to ", s), start: func(f *flood) {
		f.subscribe(s)
		f.produce(p)
	}}
}

func (d dice) connections() burden {
	s := &subscription{via: d.oneOf(dialects...), from: d.queue, connections: d.between(1000, 4000), consumers: 1, habit: stalls}
	return burden{text: fmt.Sprintf("%d idle %v consumers", 2*s.connections, s.via), start: func(f *flood) {
		f.subscribe(s) // one half before the other loads, and one half among them
		f.launch(func() { f.subscribe(s) })
	}}
}

func (d dice) manyProperties() burden {
	p := d.producers(dialects, d.between(20, 600), d.tiny())
	p.properties = d.between(200, 990)
	return d.stream(p)
}

func (d dice) transactions() burden {
	p := d.producers(transactedDialects, d.between(10, 400), d.anySize())
	p.sessions, p.transacted = d.between(1, 50), true
	return burden{text: p.String(), start: func(f *flood) { f.produce(p) }}
}

func (d dice) slowConsumers(h habit) burden {
	p := d.producers(dialects, d.between(2, 16), d.anySize())
	return withConsumers(p, &subscription{via: d.oneOf(dialects...), from: d.queue, connections: d.between(10, 300), consumers: 1, habit: h})
}

func (d dice) fanOut() burden {
	p := d.producers(dialects, d.between(1, 8), d.anySize())
	p.to.topic = true
	s := &subscription{via: d.oneOf(dialects...), from: p.to, connections: d.between(50, 300), consumers: d.between(2, 30),
		habit: d.oneOf(acknowledges, hoards, stalls), durable: d.flip()}
	if s.via == mqttDialect {
		s.connections, s.consumers = 2*s.connections, 1
	}
	return withConsumers(p, s)
}

// smallStore is storeUsage and tempUsage, in bytes, if a load fills the store.
const smallStore = 64 << 20

// fullStore fills the store with one queue, and then lets producers send to that queue.
func (d dice) fullStore(p *production) burden {
	p.persistent = true
	return burden{text: p.String(), fillsStore: true, start: func(f *flood) { f.produce(p) }, prepare: func(t *testing.T, f *flood) {
		f.produce(&production{via: stompDialect, to: p.to, connections: 1, sessions: 1, size: 100_000, persistent: true, messages: never})
		_, err := f.master.Log.Wait(f.ctx, 0, wording.StoreFull)
		check(t, err)
	}}
}

func (d dice) blockedSessions() burden {
	p := d.producers(sessionDialects, d.between(1, 30), d.belowLarge())
	p.sessions = d.between(100, 1000)
	return d.fullStore(p)
}

// A call is a management request.
type call struct {
	method, path string
	body         []byte
	oversized    bool // beyond a documented limit
}

func reading(path string) call { return call{method: http.MethodGet, path: path} }

// A refusedCall is a status from 300 on.
type refusedCall struct {
	status int
	text   []byte
}

func (r *refusedCall) Error() string { return fmt.Sprintf("status %d: %.300s", r.status, r.text) }

// management returns a load of workers that each repeat the calls in turn.
func (d dice) management(text string, prepare func(*testing.T, *flood), calls ...call) burden {
	workers := d.between(20, 120)
	return burden{text: fmt.Sprintf("%d workers, %s", workers, text), prepare: prepare, calls: calls, start: func(f *flood) {
		for w := range workers {
			f.launch(func() {
				web := &http.Client{Transport: &http.Transport{DisableCompression: true}}
				defer web.CloseIdleConnections()
				for i, tick := w, time.Tick(250*time.Millisecond); f.ctx.Err() == nil; i++ {
					f.count(f.call(web, calls[i%len(calls)]))
					<-tick
				}
			})
		}
	}}
}

// call sends a request to the console port, and discards the answer.
func (f *flood) call(web *http.Client, c call) error {
	req, err := http.NewRequestWithContext(f.ctx, c.method, "http://admin:admin@"+f.node.web+c.path, bytes.NewReader(c.body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := web.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	f.sent.Add(int64(len(c.body)))
	if res.StatusCode >= http.StatusMultipleChoices {
		text, err := io.ReadAll(res.Body)
		return errors.Join(&refusedCall{res.StatusCode, text}, err)
	}
	f.served.Add(1)
	size, err := io.Copy(io.Discard, res.Body)
	f.received.Add(size)
	return err
}

func (f *flood) createQueue(t *testing.T, q target) {
	check(t, f.node.operator.Ask(f.ctx, http.MethodPost, "/api/v1/queues", map[string]string{"name": q.queueName()}, nil))
}

func (d dice) queuePath() string { return "/api/v1/queues/" + d.queue.queueName() }

func (d dice) batches() burden {
	count, size := d.between(5000, 49_000), 1 // too many messages
	if d.flip() {
		count, size = 1000, d.between(1000, 20_000)
	}
	body := "[" + list(count, `{"text":"`+strings.Repeat("a", size)+`"}`, ",") + "]"
	return d.management(fmt.Sprintf("batches of %d × %d B", count, size), nil, call{http.MethodPost, d.queuePath() + "/batch", []byte(body), count > 1000})
}

func (d dice) selectors() burden {
	terms, oversized := d.between(5000, 16_000), d.flip()
	if oversized {
		terms = d.between(40_000, 250_000)
	}
	body := fmt.Appendf(nil, `{"selector":%q}`, list(terms, "p#=1", " OR "))
	return d.management(fmt.Sprintf("removals with a selector of %d terms", terms), backlog(d.queue, 100, 100, 0, false),
		call{http.MethodPost, d.queuePath() + "/remove", body, oversized})
}

// stock draws a backlog of a few large messages, or of many messages with many properties.
func (d dice) stock() (count, size, properties int) {
	if d.flip() {
		return 1000, d.tiny(), d.between(100, 900)
	}
	size = d.oneOf(d.medium(), d.between(1<<20, 4<<20))
	return smallStore / 4 / size, size, 0
}

func (d dice) browsing() burden {
	count, size, properties := d.stock()
	const jolokia = "/api/jolokia/exec/org.apache.activemq:type=Broker,brokerName=ganinfo_mq,destinationType=Queue,destinationName=%s/browse()"
	calls := []call{
		reading(d.queuePath() + "/messages?limit=1000"),
		reading(d.queuePath() + "/messages?text=absent"),
		reading(d.queuePath() + "/count?selector=" + url.QueryEscape("p1='absent'")),
		reading(fmt.Sprintf(jolokia, d.queue.queueName())),
	}
	return d.management(fmt.Sprintf("%d × %d B with %d properties", count, size, properties), backlog(d.queue, count, size, properties, false), calls...)
}

func (d dice) previews() burden {
	count, size, properties := d.stock()
	request := fmt.Appendf(nil, `{"queue":%q,"from":%q}`, d.queue.queueName(), time.Now().Add(-time.Hour).Format(time.RFC3339))
	return d.management(fmt.Sprintf("%d × %d B with %d properties", count, size, properties), backlog(d.queue, count, size, properties, true),
		call{http.MethodPost, "/api/v1/preview/replays", request, false}, reading(d.queuePath()+"/consumed?limit=1000"))
}

// TestMixedRequests checks that the node executes each request of the management loads, or refuses it for its size.
func TestMixedRequests(t *testing.T) {
	c := startConfinedCluster(t, shape{nodes: 1, limit: memoryCap})
	for i, kind := range slices.Repeat(burdens, 3) {
		d := dice{randomOf(uint64(i)), memoryCap, target{name: fmt.Sprint("load", i)}}
		b, f := kind.draw(d), &flood{ctx: c.ctx, node: c.nodes[0]}
		if b.calls == nil {
			continue
		}
		if f.createQueue(t, d.queue); b.prepare != nil {
			b.prepare(t, f)
		}
		for _, request := range b.calls {
			err := f.call(http.DefaultClient, request)
			if refusal, ok := errors.AsType[*refusedCall](err); ok && request.oversized && refusal.status < http.StatusInternalServerError {
				continue
			}
			if err != nil || request.oversized {
				t.Errorf("%s, %s: %s got %v", kind.name, b.text, request.path, err)
			}
		}
	}
}

// backlog returns a preparation that stores messages in a queue. It can also consume them, which leaves them in the history.
func backlog(q target, count, size, properties int, consumed bool) func(*testing.T, *flood) {
	return func(t *testing.T, f *flood) {
		conn, err := wire.Dial(f.node.Stomp, time.Minute, "heart-beat", wire.NoHeartBeats)
		check(t, err)
		defer conn.Close()
		c, headers := &client{n: &node{t: t}, conn: conn}, []string{"destination", "/queue/" + q.queueName(), "persistent", "true"}
		for i := range properties {
			headers = append(headers, propertyName(i), "v")
		}
		c.each(count, "SEND", noise()[:size], func(int) []string { return headers })
		if consumed {
			c.subscribe(1, "/queue/"+q.queueName(), count)
			c.consume(count, count)
		}
	}
}
