package workload

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/testkit/checker"
)

// maxMessages bounds the messages of one producer, and with them the cost of a round.
const maxMessages = 300

// A route is a destination with the targets that receive its messages.
type route struct {
	destination string
	boxes       []*checker.Target
	headers     []string
	small       bool          // no message has more than 4 KB
	padding     int           // added to the size of each message
	numbered    bool          // each message has its number as a property
	delay       time.Duration // longest scheduled delay
	lifetime    time.Duration // longest time to live
}

// A producer sends to random routes, with several messages in flight.
type producer struct {
	*client
	routes   []route
	volatile bool // some messages are non-persistent
	resends  bool // it repeats unconfirmed messages and relies on duplicate detection
	xa       bool
	ready    func() bool // reports whether the subscriptions exist; may be nil

	stream      int
	sent        int
	unconfirmed []*resend
}

// A resend is a message that its producer repeats until it is confirmed.
type resend struct {
	request *checker.Request
	body    []byte
	headers []string
}

func (p *producer) start() { spawn(p.producing, p.name, p.run) }

func (p *producer) run() {
	for p.ready != nil && !p.ready() {
		time.Sleep(50 * ms)
	}
	for !closed(p.finishing) && p.sent < maxMessages {
		p.reconnect()
		p.step()
		p.awaitAnswers(12)
		p.think()
	}
	for p.awaitAnswers(0); len(p.unconfirmed) > 0; p.awaitAnswers(0) {
		p.reconnect()
	}
	p.disconnect()
}

func (p *producer) reconnect() {
	if p.conn == nil && p.resends {
		time.Sleep(p.upTo(200 * ms))
	}
	if p.connect() {
		for _, r := range slices.Clone(p.unconfirmed) {
			p.repeat(r)
		}
	}
}

func (p *producer) step() {
	switch n := 1 + p.Rand.IntN(4); {
	case p.resends:
		for ; n > 0 && len(p.unconfirmed) < 16; n-- {
			r := &resend{request: p.history.Begin()}
			r.body, r.headers = p.compose(r.request)
			r.headers = append(r.headers, "quorate-producer", p.name, "quorate-sequence", strconv.Itoa(p.sent))
			r.request.Submit()
			p.unconfirmed = append(p.unconfirmed, r)
			p.repeat(r)
		}
	case p.chance(4):
		p.transact(n)
	default:
		for range n {
			p.send()
		}
	}
	if p.chance(60) {
		p.disconnect()
	}
}

// compose adds a new message to a request, and returns the content of its frame.
func (p *producer) compose(r *checker.Request) (body []byte, headers []string) {
	p.sent++
	to := oneOf(p.Workload, p.routes...)
	m := p.newMessage(fmt.Sprint(p.name, "/", p.stream, to.destination), !p.volatile || p.chance(2))
	if m.size += to.padding; to.small {
		m.size = p.Rand.IntN(4 << 10)
	}
	headers = append([]string{"destination", to.destination, "persistent", strconv.FormatBool(!m.Volatile)}, to.headers...)
	if to.numbered {
		headers = append(headers, "number", strconv.Itoa(m.Key.Seq))
	}
	if to.delay > 0 {
		delay := p.upTo(to.delay).Truncate(ms)
		m.Due = time.Now().Add(delay).Truncate(ms)
		headers = append(headers, "AMQ_SCHEDULED_DELAY", fmt.Sprint(delay.Milliseconds()))
	}
	if to.lifetime > 0 {
		headers = append(headers, "expires", fmt.Sprint(time.Now().Add(p.upTo(to.lifetime)).UnixMilli()))
	}
	r.Send(m.Message, to.boxes...)
	return m.body(), headers
}

func (p *producer) send() {
	r := p.history.Begin()
	body, headers := p.compose(r)
	report := submit(r)
	p.post(func(err error) {
		if report(err); err != nil {
			p.stream++ // later messages may overtake an abandoned one
		}
	}, "SEND", body, headers...)
}

func (p *producer) repeat(r *resend) {
	p.post(func(err error) {
		if err != nil {
			p.disconnect()
			return
		}
		r.request.Confirm()
		p.unconfirmed = slices.DeleteFunc(p.unconfirmed, func(o *resend) bool { return o == r })
	}, "SEND", r.body, r.headers...)
}

func (p *producer) transact(n int) {
	if p.protocol == amqp && p.volatile {
		p.awaitAnswers(0) // the commit uses another link, so its non-persistent messages could overtake
	}
	t := p.begin(p.xa)
	for range n {
		body, headers := p.compose(t.Request)
		if p.post(nil, "SEND", body, append(headers, t.headers...)...); p.chance(2) {
			p.think()
		}
	}
	if p.chance(5) {
		p.post(nil, "ABORT", nil, t.headers...)
	} else if !t.commit() {
		p.stream++
	}
}
