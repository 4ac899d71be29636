package zookeeper

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/quorate/quorate/internal/base/logging"
	"github.com/quorate/quorate/internal/base/timing"
)

// sessionBackoff is the delay between attempts to open a session.
var sessionBackoff = timing.Backoff{Min: 100 * time.Millisecond, Max: 2 * time.Second}

// retryForever calls run repeatedly until ctx is done, and passes each result to lost. The delay
// between calls grows while the calls fail quickly.
func retryForever(ctx context.Context, run func(context.Context) error, lost func(error)) {
	pause := sessionBackoff.Min
	for ctx.Err() == nil {
		began := time.Now()
		err := run(ctx)
		if ctx.Err() != nil {
			return
		}
		lost(err)
		if time.Since(began) >= connectTimeout {
			pause = sessionBackoff.Min
		}
		_ = timing.Sleep(ctx, pause)
		pause = sessionBackoff.Next(pause)
	}
}

// reconnectLog logs the loss and recovery of the ZooKeeper connection. It uses ActiveMQ's log lines
// where they exist.
type reconnectLog struct {
	log          *slog.Logger
	servers      []string
	hadSession   bool // a session has existed
	disconnected bool // the session has ended and has not been replaced
	recovering   bool
	tries        int
	lastLogged   string
}

func (r *reconnectLog) try() {
	if r.recovering {
		r.tries++
		logging.RecoveryTry.Log(r.log, r.tries)
	}
}

func (r *reconnectLog) connected() {
	if r.recovering {
		logging.RecoveryExit.Log(r.log)
	}
	r.log.Info("Connected to ZooKeeper at " + strings.Join(r.servers, ","))
	*r = reconnectLog{log: r.log, servers: r.servers, hadSession: true}
}

// lost logs why a connection attempt failed or a session ended.
func (r *reconnectLog) lost(err error) {
	switch {
	case errors.Is(err, errExpired):
		logging.SessionExpired.Log(r.log)
	case r.hadSession && !r.disconnected:
		r.log.Warn("Lost the connection to ZooKeeper", "error", err)
	case r.hadSession && !r.recovering:
		r.recovering = true
		logging.RecoveryEnter.Log(r.log)
	case err.Error() != r.lastLogged && !r.recovering:
		r.lastLogged = err.Error()
		r.log.Warn("ZooKeeper cannot be reached; retrying", "servers", strings.Join(r.servers, ","), "error", err)
	}
	r.disconnected = true
}

// errorLog logs the errors of syncOnce and suppresses repetitions.
type errorLog struct{ lastLogged string }

// report logs err unless it repeats the previous error. It returns true if the caller should delay
// the next attempt.
func (p *errorLog) report(log *slog.Logger, err error) bool {
	switch {
	case err == nil:
		if p.lastLogged != "" {
			log.Info("ZooKeeper requests succeed again")
		}
		p.lastLogged = ""
		return false
	case err.Error() != p.lastLogged:
		p.lastLogged = err.Error()
		log.Warn("ZooKeeper: " + p.lastLogged + remedy(err))
	}
	return true
}

// loginRequired is the library's text for ZooKeeper's error SESSIONCLOSEDREQUIRESASLAUTH, for which it has no value.
const loginRequired = "unknown error: -124"

// remedy returns the text to append to the error of a request, or "".
func remedy(err error) string {
	switch {
	case errors.Is(err, zk.ErrNoAuth):
		return ": the path's ACL does not match this node's zkPassword, or needs a SASL login, which is not supported. " +
			"Grant access with setAcl; until then the nodes elect a master without ZooKeeper"
	case strings.Contains(err.Error(), loginRequired):
		return ": the server requires a login, and SASL is not supported. Replace zkAddress by peers, which needs no ZooKeeper"
	}
	return ""
}

// rejoin delays repeated registrations in ZooKeeper. If two running nodes have the same ID, each
// deletes the other's member znode as stale. Without the delay they would do so in a tight loop.
type rejoin struct {
	at    time.Duration // link.Now() before which this node does not register
	pause time.Duration
}

var rejoinBackoff = timing.Backoff{Min: time.Second, Max: 30 * time.Second}

// removed returns the delay before registering again. The delay is zero at first and grows with
// each removal.
func (r *rejoin) removed(now time.Duration) time.Duration {
	switch {
	case r.at == 0 || now-r.at > 2*rejoinBackoff.Max:
		r.pause = 0
	default:
		r.pause = rejoinBackoff.Next(r.pause)
	}
	r.at = now + r.pause
	return r.pause
}
