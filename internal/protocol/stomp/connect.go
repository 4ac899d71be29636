package stomp

import (
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/broker"
	frame "github.com/quorate/quorate/internal/codec/stomp"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// minHeartBeat is the shortest interval at which the server sends heart-beats.
const minHeartBeat = 100 * time.Millisecond

// silentIntervals is the number of heart-beat intervals for which a client may be silent, before Options.Grace
// applies. ActiveMQ checks once per interval, and disconnects a client after two to three of them.
const silentIntervals = 3

// connect negotiates the version, authenticates the client, and sends CONNECTED.
func (s *session) connect(f *frame.Frame) error {
	if s.connected {
		return protocolErrorf(connectedTwice, "This connection is already logged in as %q.", s.user)
	}
	version, err := negotiate(f)
	if err != nil {
		return err
	}
	requested, err := s.parseHeartBeat(f)
	if err != nil {
		return err
	}
	login := f.Value("login")
	if s.user, err = s.login(login, f.Value("passcode")); err != nil {
		s.opt.Logger.Warn("STOMP login refused", "remote", s.remote, "user", login, "error", err)
		return protocolErrorf(badLogin, "User name [%s] or password is invalid.", login)
	}
	// Without a client-id header the broker gets no client ID, and the connection cannot have
	// durable subscriptions.
	s.clientID = f.Value("client-id")
	info := broker.ConnInfo{ID: s.id, Protocol: "stomp+" + version.String(), ClientID: s.clientID, User: s.user, Password: f.Value("passcode"), TLS: sslcontext.StateOf(s.conn),
		StopsAtLimit: true, Remote: s.remote, Steal: s.opt.Steal, Gone: s.Over, MaxConsumers: s.opt.MaxConsumers}
	bc, err := s.broker.Connect(info, s)
	if err != nil {
		if broker.KindOf(err) == broker.KindResourceLimit {
			s.Blame(err)
		}
		return err
	}
	s.mu.Lock()
	s.SetBudget(bc.Budget())
	s.Watch(watcher{s})
	s.bc = bc
	s.mu.Unlock()
	bc.AddProducer(s.id+":-1:1", message.Destination{}) // anonymous, as in ActiveMQ, so no destination counts it
	s.user = s.bc.Info().User
	s.connected, s.version = true, version
	s.reader.SetVersion(version)
	limits := frame.Default()
	limits.Body = s.opt.MaxBody
	s.reader.SetLimits(limits)
	s.OnDismiss(s.dismiss)
	if e, ok := s.conn.(interface{ Established() }); ok {
		e.Established()
	}
	s.sendConnected(f, requested)
	return nil
}

func (s *session) login(login, passcode string) (user string, err error) {
	if s.opt.Login == nil {
		return login, nil
	}
	return s.opt.Login(login, passcode, s.remote)
}

// negotiate returns the highest version that both sides support [STOMP 1.2 Protocol Negotiation]. A
// client without an accept-version header uses 1.0.
func negotiate(f *frame.Frame) (frame.Version, error) {
	accept, ok := f.Get("accept-version")
	if !ok {
		return frame.V10, nil
	}
	best := frame.Unknown
	for v := range strings.SplitSeq(accept, ",") {
		for _, known := range []frame.Version{frame.V10, frame.V11, frame.V12} {
			if strings.TrimSpace(v) == known.String() {
				best = max(best, known)
			}
		}
	}
	if best == frame.Unknown {
		return best, protocolErrorf(badVersion, "Invalid Protocol version[%s], supported versions are: [1.2, 1.1, 1.0]", accept)
	}
	return best, nil
}

// heartBeatIntervals are the two values of a heart-beat header: how often the header's sender can
// send heart-beats, and how often it expects them. Zero means never.
type heartBeatIntervals struct{ send, receive time.Duration }

func (s *session) parseHeartBeat(f *frame.Frame) (heartBeatIntervals, error) {
	v, ok := f.Get("heart-beat")
	if !ok {
		return heartBeatIntervals{s.opt.HeartBeat[0], s.opt.HeartBeat[1]}, nil
	}
	x, y, ok := strings.Cut(v, ",")
	send, err1 := strconv.ParseInt(strings.TrimSpace(x), 10, 64)
	receive, err2 := strconv.ParseInt(strings.TrimSpace(y), 10, 64)
	const longest = 1 << 31 // about 25 days
	send, receive = max(0, min(send, longest)), max(0, min(receive, longest))
	if !ok || err1 != nil || err2 != nil {
		return heartBeatIntervals{}, protocolErrorf(badHeader, "The header heart-beat must be two numbers of milliseconds such as \"5000,5000\", but was %.40q.", v)
	}
	return heartBeatIntervals{time.Duration(send) * time.Millisecond, time.Duration(receive) * time.Millisecond}, nil
}

// sendConnected sends CONNECTED and starts the heart-beats. It accepts the client's intervals, but
// enforces minHeartBeat [STOMP 1.2 Heart-beating].
func (s *session) sendConnected(f *frame.Frame, requested heartBeatIntervals) {
	agreed := heartBeatIntervals{send: requested.receive, receive: requested.send}
	if agreed.send > 0 {
		agreed.send = max(agreed.send, minHeartBeat)
	}
	session := s.clientID
	if session == "" {
		session = s.id
	}
	b := frame.Open(nil, frame.Connected)
	for _, h := range []frame.Header{
		{Name: "server", Value: s.opt.Server},
		{Name: "heart-beat", Value: millis(agreed.send) + "," + millis(agreed.receive)},
		{Name: "session", Value: session},
		{Name: "version", Value: s.version.String()},
	} {
		b = frame.V10.AppendHeader(b, h.Name, h.Value)
	}
	id, ok := f.Get("request-id")
	if !ok {
		id, ok = f.Get("receipt")
	}
	if ok {
		b = frame.V10.AppendHeader(b, "response-id", id)
		b = frame.V10.AppendHeader(b, "receipt-id", id)
	}
	b = frame.Close(b, nil)
	s.Push(item{frame: b})
	if agreed.receive > 0 {
		s.Silence = time.Duration(silentIntervals * float64(max(agreed.receive, minHeartBeat)) * s.opt.Grace)
	}
	if agreed.send > 0 {
		s.Beat(agreed.send*3/4, []byte{'\n'}) // send early, so that the heart-beat arrives in time
	}
}

func millis(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }
