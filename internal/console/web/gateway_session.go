package web

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"time"

	"github.com/quorate/quorate/internal/console/forward"
)

// ActiveMQ keeps the subscriptions of a client without a client id in its HTTP session. A session here is only a name for
// the readers of one user, and grants nothing: every request needs its own login and passes checkOrigin.
//
// The first poll of a topic must keep its subscription before it is known whether the client keeps cookies. Until the cookie
// comes back, that reader is unclaimed. Few such readers are kept, and not for long, because they collect messages.
const (
	sessionCookie    = "JSESSIONID"
	maxUnclaimed     = 32              // for each user and destination
	unclaimedTimeout = 6 * time.Minute // suffices for a script that runs every five minutes
)

// An httpSession is the session of a request for /api/message.
type httpSession struct {
	id    string // a digest of the cookie, whose length the client chooses
	isNew bool   // the request had no cookie
}

// sessionOf returns the session of a request, and sets the cookie for a new one. A client may keep using a cookie that
// an earlier master or ActiveMQ has set.
func sessionOf(w http.ResponseWriter, r *http.Request) httpSession {
	cookie, err := r.Cookie(sessionCookie)
	isNew := err != nil || cookie.Value == ""
	if isNew {
		cookie = &http.Cookie{Name: sessionCookie, Value: rand.Text(), Path: "/api", HttpOnly: true, SameSite: http.SameSiteStrictMode,
			Secure: forward.CallerOf(r.Context()).Port == "https"}
		http.SetCookie(w, cookie)
	}
	sum := sha256.Sum256([]byte(cookie.Value))
	return httpSession{hex.EncodeToString(sum[:]), isNew}
}

// keeps reports whether the session has, or gets, a reader for a subscription. A queue keeps its messages without one.
func (h httpSession) keeps(sub subscriptionKey, oneShot bool) bool {
	return sub.hasTopic() && !(h.isNew && oneShot)
}

// noteUse records that a request has reserved r, and returns how long r may be idle afterwards.
func (rs *readers) noteUse(key readerKey, r *reader, newSession bool) time.Duration {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if r.used, r.unclaimed = time.Now(), newSession && key.session != ""; !r.unclaimed {
		return readerIdleTimeout
	}
	isRival := func(k readerKey, other *reader) bool {
		return other.unclaimed && k.subscription.to == key.subscription.to
	}
	excess := -maxUnclaimed
	for k, other := range rs.all {
		if other.account == r.account && isRival(k, other) {
			excess++
		}
	}
	for excess > 0 && rs.endOldestSession(r.account, isRival) {
		excess--
	}
	return unclaimedTimeout
}

// endOldestSession closes the least recently used of the selected readers of a user's sessions. It reports false if
// requests are using them all. mu is held.
func (rs *readers) endOldestSession(account string, selects func(readerKey, *reader) bool) bool {
	var oldest *reader
	var oldestKey readerKey
	for key, r := range rs.all {
		isIdleSession := key.session != "" && len(r.busy) == 0
		if !isIdleSession || r.account != account || !selects(key, r) {
			continue
		}
		if oldest == nil || r.used.Before(oldest.used) {
			oldest, oldestKey = r, key
		}
	}
	if oldest != nil {
		rs.dropLocked(oldestKey, oldest)
	}
	return oldest != nil
}
