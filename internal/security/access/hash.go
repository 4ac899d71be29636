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

// The limits and the default of the bcrypt cost. The cost is the base-2 logarithm of the work; a
// hash of cost 10 takes about 50 ms.
const (
	LeastCost    = 10
	StandardCost = 10
	MostCost     = 15 // a login must not take seconds
)

var hashes = regexp.MustCompile(`^\$2[aby]\$([0-9]{2})\$[./A-Za-z0-9]{53}$`)

// IsHash reports whether a stored password is a bcrypt hash.
func IsHash(text string) bool { return hashes.MatchString(text) }

// These mistakes would otherwise become plain passwords, which anybody could guess or read.
var (
	hashPart    = regexp.MustCompile(`\$2[aby]\\?\$+[0-9]{2}(\\?\$|['"\s]*$)`)
	placeholder = regexp.MustCompile(`^['"\s]*([$#]\{.+\}|\{\{.+\}\}|\$\(([A-Z0-9]+|.*[_ ].*)\)|\$[A-Z]+(_[A-Z0-9]+)+)['"\s]*$`)
)

// CheckHash returns an error if a stored password is a damaged bcrypt hash, a hash whose cost exceeds
// MostCost, or a placeholder that nothing has replaced.
func CheckHash(text string) error {
	if hashPart.MatchString(text) && !IsHash(text) {
		return errors.New("the value is a damaged bcrypt hash: give all its 60 characters, without a prefix, quotes, blanks or escapes")
	}
	if placeholder.MatchString(text) {
		return errors.New("the value is a placeholder, which is not replaced here: give the secret itself")
	}
	if n := costOf(text); n > MostCost {
		return fmt.Errorf("a hash of cost %d makes logins too slow: use a cost from %d to %d", n, LeastCost, MostCost)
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

// Hash returns a bcrypt hash of password for use in a configuration file.
func Hash(password string, cost int) (string, error) {
	if password == "" {
		return "", errors.New("the password is empty")
	}
	if cost < LeastCost || cost > MostCost {
		return "", fmt.Errorf("invalid cost %d: must be from %d to %d", cost, LeastCost, MostCost)
	}
	h, err := bcrypt.GenerateFromPassword([]byte(password), cost)
	if errors.Is(err, bcrypt.ErrPasswordTooLong) {
		return "", fmt.Errorf("the password has %d bytes, but bcrypt accepts at most 72", len(password))
	}
	return string(h), err
}

// These semaphores limit concurrent password hashing. Hashing uses at most half of the CPUs, which
// leaves the rest for messaging. Logins from addresses with recent failures use a separate slot, so
// they do not delay other logins.
var (
	hashSlots        = newFairSemaphore(max(1, runtime.GOMAXPROCS(0)/2))
	suspectHashSlots = newFairSemaphore(1)
)

// cooldown returns how long a hashing slot stays unused after a hash that took the given time. Only
// attempts from addresses with recent failures have a cooldown. It limits password guessing to a
// tenth of one CPU, however many attempts are waiting.
func cooldown(a *Attempt, took time.Duration) time.Duration {
	const longest = time.Second
	if !a.Suspect {
		return 0
	}
	return min(9*took, longest)
}

// matchesHash reports whether the password of an attempt matches a bcrypt hash. A successful match
// is cached. The cache key includes the hash, so the entry stops applying when the user's hash
// changes.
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
	if verifiedLogins.has(d) { // a concurrent login has verified the same password
		return true
	}
	if bcrypt.CompareHashAndPassword([]byte(hash), []byte(a.Password)) != nil {
		return false
	}
	verifiedLogins.add(d)
	return true
}

// loginCacheTTL is how long a verified password is cached.
const loginCacheTTL = 5 * time.Minute

// verifiedLogins caches the recently verified passwords.
var verifiedLogins loginCache

type loginCache struct {
	mu    sync.Mutex
	until map[digest]time.Time
	sweep int // map size at which expired entries are next deleted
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

// A decoy is a random bcrypt hash that equalizes the time of failed logins. If a user is unknown or
// has a plain-text password, a wrong password is also compared with the decoy. Timing therefore
// reveals neither which users exist nor which users have a hash. The decoy is empty if no user has
// a hash.
type decoy string

// matchCost raises the cost of the decoy to the cost of the hash in s, if that is higher.
func (d *decoy) matchCost(s secret) {
	if cost := costOf(s.hash); cost > costOf(string(*d)) {
		*d = decoy(fmt.Sprintf("$2a$%02d$%s", cost, (rand.Text() + rand.Text() + rand.Text())[:53]))
	}
}

// verify reports whether the password of an attempt matches s. If s is a plain-text password and
// does not match, verify also compares with the decoy hash, so that every failure takes the same
// time.
func (d decoy) verify(s secret, a *Attempt) bool {
	if s.matches(a) {
		return true
	}
	if s.hash == "" && d != "" {
		matchesHash(string(d), a)
	}
	return false
}
