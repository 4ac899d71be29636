package peer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/base/budget"
	"github.com/quorate/quorate/internal/base/tcp"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// Send fills in the header of c and queues c for writing. If done is not nil, Send requests a
// response and done receives the result: nil, a *Refused, or the error that ended the connection.
// In the last case the outcome of the command is unknown. done is normally called by the reader
// goroutine and must not block.
//
// If Send returns an error, the command was not sent and done is not called. wire.ErrTooBig and
// wire.ErrVersion mean that the broker cannot accept this command; the connection stays open.
func (p *Peer) Send(c wire.Command, done func(error)) error {
	if done == nil {
		return p.send(c, nil)
	}
	return p.send(c, func(_ wire.Data, err error) { done(err) })
}

func (p *Peer) send(c wire.Command, done func(wire.Data, error)) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.broken {
		return p.cause
	}
	p.mu.lastCommandID++
	*c.Header() = wire.Head{CommandID: p.mu.lastCommandID, ResponseRequired: done != nil}
	var err error
	if p.mu.buf, err = p.mu.encoder.Append(p.mu.buf, c); err != nil {
		return err
	}
	if done != nil {
		p.mu.pending[p.mu.lastCommandID] = done
	}
	p.wakeWriter()
	return nil
}

// wakeWriter signals writeLoop that the buffer has data.
func (p *Peer) wakeWriter() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// Ask sends a command and waits for its response.
func (p *Peer) Ask(ctx context.Context, c wire.Command) error {
	_, err := p.Answer(ctx, c)
	return err
}

// Answer is like Ask, but also returns the response, for commands whose response carries data.
func (p *Peer) Answer(ctx context.Context, c wire.Command) (wire.Data, error) {
	type outcome struct {
		d   wire.Data
		err error
	}
	result := make(chan outcome, 1)
	if err := p.send(c, func(d wire.Data, err error) { result <- outcome{d, err} }); err != nil {
		return nil, err
	}
	select {
	case o := <-result:
		return o.d, o.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// WaitWritable blocks until the write buffer is below its limit, which applies the broker's backpressure to
// the caller. If the connection has ended, WaitWritable returns the cause.
func (p *Peer) WaitWritable() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for !p.mu.broken && len(p.mu.buf) >= maxBuffered {
		p.bufferFree.Wait()
	}
	if p.mu.broken {
		return p.cause
	}
	return nil
}

// Close disconnects cleanly, so that the broker processes all commands sent so far. It returns when
// the connection's goroutines have exited. Options.Handle must not call Close.
func (p *Peer) Close() { p.CloseAfter(wire.DeliveredUnknown) }

// CloseAfter is like Close, but also reports which messages the caller has seen. last is their
// highest MessageID.BrokerSequenceID, or wire.NothingDelivered.
func (p *Peer) CloseAfter(last int64) {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if p.Ask(ctx, &wire.RemoveInfo{ObjectID: p.ID(), LastDeliveredSequenceID: last}) == nil {
		p.closing.Store(true)
		_ = p.conn.SetWriteDeadline(time.Now().Add(closeTimeout))
		p.writing <- struct{}{}
		_, _ = p.conn.Write(p.shutdown) // the broker has already removed the connection, so an error is harmless
		<-p.writing
	}
	p.Break(ErrClosed)
	p.goroutines.Wait()
}

// Break closes the connection without a clean disconnect, and makes Err return cause. It does not
// block.
func (p *Peer) Break(cause error) { p.fail(cause) }

// fail closes the connection and fails all pending requests with err. Only the first call has an
// effect.
func (p *Peer) fail(err error) {
	p.failOnce.Do(func() {
		if p.closing.Load() { // the broker may close the socket first
			err = ErrClosed
		}
		p.mu.Lock()
		p.cause, p.mu.broken = err, true
		pending := p.mu.pending
		p.mu.pending, p.mu.buf = nil, nil
		p.bufferFree.Broadcast()
		p.mu.Unlock()
		close(p.closed)
		p.conn.Close()
		for _, done := range pending {
			done(nil, err)
		}
	})
}

// A deadlineReader extends the read deadline before each read, so any received byte counts as
// activity.
type deadlineReader struct{ p *Peer }

func (s deadlineReader) Read(b []byte) (int, error) {
	if err := s.p.reserveInput(); err != nil {
		return 0, err
	}
	if s.p.readTimeout > 0 {
		_ = s.p.conn.SetReadDeadline(time.Now().Add(s.p.readTimeout))
	}
	n, err := s.p.conn.Read(b[:min(len(b), budget.Free)])
	s.p.input.size += n
	s.p.input.hold.Moved(n)
	return n, err
}

func (p *Peer) readLoop() {
	for {
		d, err := p.reader.Read()
		if err == nil {
			err = p.dispatch(d)
		}
		p.releaseInput()
		if err == nil {
			continue
		}
		if tcp.IsTimeout(err) {
			err = fmt.Errorf("no data received from the broker for %v", p.readTimeout)
		}
		p.fail(err)
		return
	}
}

// dispatch handles responses and connection control commands, and passes all other commands to
// Options.Handle.
func (p *Peer) dispatch(d wire.Data) error {
	switch d := d.(type) {
	case *wire.Response:
		p.complete(d.CorrelationID, d, nil)
	case *wire.DataResponse:
		p.complete(d.CorrelationID, d, nil)
	case *wire.DataArrayResponse:
		p.complete(d.CorrelationID, d, nil)
	case *wire.IntegerResponse:
		p.complete(d.CorrelationID, d, nil)
	case *wire.ExceptionResponse:
		p.complete(d.CorrelationID, nil, newRefused(d.Exception))
	case *wire.KeepAliveInfo:
		if d.ResponseRequired {
			return p.Send(&wire.KeepAliveInfo{}, nil)
		}
	case *wire.ShutdownInfo:
		return errors.New("the broker is shutting down")
	case *wire.ConnectionError: // the error names no request, so the outcome of every pending request is unknown
		p.opt.Handle(d)
		return fmt.Errorf("the broker reported an error: %w", newRefused(d.Exception))
	case *wire.BrokerSubscriptionInfo:
		return p.joinList(d)
	default:
		p.opt.Handle(d)
	}
	return nil
}

// maxListed limits the entries of a list of durable subscriptions that arrives in parts.
const maxListed = 1 << 20

// joinList passes a list of durable subscriptions to Options.Handle when its last part has arrived.
func (p *Peer) joinList(part *wire.BrokerSubscriptionInfo) error {
	if p.listed = append(p.listed, part.SubscriptionInfos...); len(p.listed) > maxListed {
		return fmt.Errorf("the broker lists more than %d durable subscriptions", maxListed)
	}
	if part.BrokerID == nil || part.BrokerID.Value != wire.MoreParts {
		part.SubscriptionInfos, p.listed = p.listed, nil
		p.opt.Handle(part)
	}
	return nil
}

func (p *Peer) complete(command int32, d wire.Data, err error) {
	p.mu.Lock()
	done := p.mu.pending[command]
	delete(p.mu.pending, command)
	p.mu.Unlock()
	if done != nil {
		done(d, err)
	}
}

// writeLoop writes the buffered commands, and sends a KeepAliveInfo after each beatInterval.
func (p *Peer) writeLoop() {
	var ticks <-chan time.Time
	if p.beatInterval > 0 {
		t := time.NewTicker(p.beatInterval)
		defer t.Stop()
		ticks = t.C
	}
	var spare []byte
	for {
		var err error
		select {
		case <-p.wake:
			buf := p.swapBuffer(spare)
			err = p.write(buf)
			if spare = buf[:0]; cap(buf) > maxBuffered {
				spare = nil
			}
		case <-ticks:
			_, err = p.conn.Write(p.keepAlive)
		case <-p.closed:
			return
		}
		if err != nil {
			p.fail(err)
			return
		}
	}
}

// writePart is the progress in bytes by which the budget distinguishes a slow broker from a stalled one.
const writePart = 64 << 10

// write writes commands in parts, so that HoldUntilWritten sees the progress.
func (p *Peer) write(buf []byte) error {
	p.writing <- struct{}{}
	defer func() { <-p.writing }()
	for part := range slices.Chunk(buf, writePart) {
		if _, err := p.conn.Write(part); err != nil {
			return err
		}
		p.mu.Lock()
		p.mu.written += int64(len(part))
		p.bufferFree.Broadcast()
		p.mu.Unlock()
	}
	return nil
}

// swapBuffer returns the buffered commands and installs spare as the new, empty buffer.
func (p *Peer) swapBuffer(spare []byte) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	buf := p.mu.buf
	p.mu.buf = spare
	p.mu.taken += int64(len(buf))
	p.bufferFree.Broadcast()
	return buf
}
