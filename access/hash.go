package access

import (
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"strconv"
	"sync"
	"time"

	"golang.org/x/crypto/bcrypt"
)

// The cost of a hash is the logarithm of its time: 10 takes some 50 ms.
const (
	LeastCost    = 10
	StandardCost = 10
	MostCost     = 15 // a login must not take seconds
)

var hashes = regexp.MustCompile(`^\$2[aby]\$([0-9]{2})\$[./A-Za-z0-9]{53}$`)

// IsHash reports whether the text that stands for a password is a hash of bcrypt.
func IsHash(text string) bool { return hashes.MatchString(text) }

// CheckHash returns an error for a hash that would take too long at each login.
func CheckHash(text string) error {
	if n := costOf(text); n > MostCost {
		return fmt.Errorf("a hash of cost %d takes too long at each login: want %d to %d", n, LeastCost, MostCost)
	}
	return nil
}

func costOf(text string) int {
	if m := hashes.FindStringSubmatch(text); m != nil {
		n, _ := strconv.Atoi(m[1]) // two digits
		return n
	}
	return 0
}

// Hash returns what may stand for a password in a file.
func Hash(password string, cost int) (string, error) {
	if password == "" {
		return "", errors.New("the password is empty")
	}
	if cost < LeastCost || cost > MostCost {
		return "", fmt.Errorf("cost %d: want %d to %d", cost, LeastCost, MostCost)
	}
	h, err := bcrypt.GenerateFromPassword([]byte(password), cost)
	if errors.Is(err, bcrypt.ErrPasswordTooLong) {
		return "", fmt.Errorf("the password has %d bytes: a hash takes 72 at most", len(password))
	}
	return string(h), err
}

// Messages have the other half of the processors. Logins from places where others have failed have a
// turn of their own, and hold up nobody else.
var (
	hashSlots        = newFairSemaphore(max(1, runtime.GOMAXPROCS(0)/2))
	suspectHashSlots = newFairSemaphore(1)
)

// pause returns how long nobody takes a turn after a login whose hash took so long. Whoever guesses
// passwords gets a tenth of one processor by that, however many guesses wait.
func cooldown(a *Attempt, took time.Duration) time.Duration {
	const longest = time.Second
	if !a.Suspect {
		return 0
	}
	return min(9*took, longest)
}

// hashIs reports whether a hash is that of a login's password. One that it was before is
// remembered with the hash, and so for as long as the user's entry has that.
func matchesHash(hash string, a *Attempt) bool {
	d := digestOf(hash + "\x00" + a.Password)
	if verifiedLogins.has(d) {
		return true
	}
	sem := hashSlots
	if a.Suspect {
		sem = suspectHashSlots
	}
	if !sem.acquire(sourceOf(a.Remote), a.Gone) {
		return false
	}
	began := time.Now()
	defer func() { sem.releaseAfter(cooldown(a, time.Since(began))) }()
	if verifiedLogins.has(d) { // another login had the same to prove
		return true
	}
	if bcrypt.CompareHashAndPassword([]byte(hash), []byte(a.Password)) != nil {
		return false
	}
	verifiedLogins.add(d)
	return true
}

// remembrance is how long a login need not be proved again.
const loginCacheTTL = 5 * time.Minute

// remembered are the logins of the last minutes.
var verifiedLogins loginCache

type loginCache struct {
	mu    sync.Mutex
	until map[digest]time.Time
	sweep int // at so many entries those that are over go
}

func (m *loginCache) has(d digest) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Now().Before(m.until[d])
}

func (m *loginCache) add(d digest) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	if len(m.until) >= m.sweep {
		for old, until := range m.until {
			if !now.Before(until) {
				delete(m.until, old)
			}
		}
		m.sweep = max(1000, 2*len(m.until))
	}
	if m.until == nil {
		m.until = map[digest]time.Time{}
	}
	m.until[d] = now.Add(loginCacheTTL)
}

// A decoy is what wrong passwords are compared with where there is no hash of the user, so that
// time does not tell who has one, or is unknown. It is empty where nobody has one.
type decoy string

// like makes the decoy as slow as the slowest hash that it is told of.
func (d *decoy) matchCost(s secret) {
	if cost := costOf(s.hash); cost > costOf(string(*d)) {
		*d = decoy(fmt.Sprintf("$2a$%02d$%s", cost, (rand.Text() + rand.Text() + rand.Text())[:53]))
	}
}

// tries compares a secret with the password of a login.
func (d decoy) verify(s secret, a *Attempt) bool {
	if s.matches(a) {
		return true
	}
	if s.hash == "" && d != "" {
		matchesHash(string(d), a)
	}
	return false
}
