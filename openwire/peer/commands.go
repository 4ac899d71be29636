package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/quorate/quorate/openwire/wire"
)

// Send queues a command, whose Head it fills in. With done, the broker is asked for a response, and
// done gets the outcome: a *Refused, or the reason why the connection has ended, after which nobody
// knows what became of the command. It is called by the goroutine that reads, and must not wait.
//
// An error means that the command was not sent and done will not be called. It is wire.ErrTooBig or
// wire.ErrVersion where the broker cannot take the command; the connection goes on then.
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

// rouse has the writer look at what there is to write.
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

// Answer is Ask for a command whose response says more than "done".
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

// Room waits while the broker does not read what it was sent. It returns why the connection has
// ended, if it has.
func (p *Peer) Room() error {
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

// Close says farewell, so that everything that was sent before is handled, and returns when
// nothing of the connection runs any more. It must not be called by Handle.
func (p *Peer) Close() { p.CloseAfter(wire.DeliveredUnknown) }

// CloseAfter is Close for who knows which messages were looked at: last is the highest
// MessageID.BrokerSequenceID of them, or wire.NothingDelivered.
func (p *Peer) CloseAfter(last int64) {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if p.Ask(ctx, &wire.RemoveInfo{ObjectID: p.ID(), LastDeliveredSequenceID: last}) == nil {
		p.closing.Store(true)
		_ = p.conn.SetWriteDeadline(time.Now().Add(closeTimeout))
		_, _ = p.conn.Write(p.shutdown) // nothing depends on it any more
	}
	p.Break(ErrClosed)
	p.goroutines.Wait()
}

// Break ends the connection without a word. It does not wait.
func (p *Peer) Break(cause error) { p.fail(cause) }

// fail ends the connection, once, and settles what waits for a response.
func (p *Peer) fail(err error) {
	p.failOnce.Do(func() {
		if p.closing.Load() { // the broker may hang up first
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

// source counts every byte as a sign of life.
type deadlineReader struct{ p *Peer }

func (s deadlineReader) Read(b []byte) (int, error) {
	if s.p.readTimeout > 0 {
		_ = s.p.conn.SetReadDeadline(time.Now().Add(s.p.readTimeout))
	}
	return s.p.conn.Read(b)
}

func (p *Peer) readLoop() {
	for {
		d, err := p.reader.Read()
		if err == nil {
			err = p.dispatch(d)
		}
		if err == nil {
			continue
		}
		var netErr net.Error
		if errors.As(err, &netErr) && netErr.Timeout() {
			err = fmt.Errorf("the broker was silent for %v", p.readTimeout)
		}
		p.fail(err)
		return
	}
}

// take settles a response, and hands on everything else.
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
		return errors.New("the broker shuts down")
	case *wire.ConnectionError: // it belongs to no request, so nothing that is under way may count on its outcome
		p.opt.Handle(d)
		return fmt.Errorf("the broker reports: %w", newRefused(d.Exception))
	default:
		p.opt.Handle(d)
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

// write writes what is queued, and a KeepAliveInfo where nothing was for a while.
func (p *Peer) writeLoop() {
	var ticks <-chan time.Time
	if p.readTimeout > 0 {
		t := time.NewTicker(p.readTimeout / 4)
		defer t.Stop()
		ticks = t.C
	}
	var spare []byte
	for {
		var err error
		select {
		case <-p.wake:
			buf := p.swapBuffer(spare)
			_, err = p.conn.Write(buf)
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

// queued takes what is to be written, and leaves an empty buffer.
func (p *Peer) swapBuffer(spare []byte) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	buf := p.mu.buf
	p.mu.buf = spare
	p.bufferFree.Broadcast()
	return buf
}
