package access

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A bcrypt hash works in place of a password, including a hash from another implementation.
func TestHash(t *testing.T) {
	const hash = "$2y$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW" // of "U*U", from crypt_blowfish
	f, _, err := NewFiles("u", []byte("ann="+hash+"\nbob=plain\n"), "g", nil, plain)
	if err != nil {
		t.Fatal(err)
	}
	m := Modules{{Required, f}}
	for _, c := range []struct {
		user, password string
		in             bool
	}{{"ann", "U*U", true}, {"ann", "U*U", true}, {"ann", hash, false}, {"ann", "", false}, {"ann", "u*u", false}, {"bob", "plain", true}, {"bob", "U*U", false}, {"ghost", "U*U", false}} {
		if id := m.Login(&Attempt{User: c.user, Password: c.password}); (id != nil) != c.in {
			t.Errorf("%s with %q: got %v", c.user, c.password, id)
		}
	}
	if costOf(string(f.decoy)) != 5 {
		t.Errorf("the decoy is %s", f.decoy)
	}
	own, err := Hash("secret", LeastCost)
	if err != nil || !secretOf(own).matches(&Attempt{Password: "secret"}) {
		t.Errorf("our own hash is %q, %v", own, err)
	}
}

// Concurrent logins with the same password, as after a failover, compute the hash only once.
func TestConcurrentLogins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before := hashSlots
		defer func() { hashSlots = before }()
		hashSlots = newFairSemaphore(0) // the first login holds the only slot
		const another = "$2y$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW"
		in := make(chan bool)
		go func() { in <- matchesHash(another, &Attempt{Password: "pw"}) }()
		synctest.Wait()
		verifiedLogins.add(digestOf(another + "\x00pw"))
		hashSlots.release()
		if !<-in {
			t.Error("the second login computed the hash again")
		}
	})
}

// Logins from addresses with recent failures use at most a tenth of one CPU.
func TestGuesses(t *testing.T) {
	for _, c := range []struct {
		suspect    bool
		took, want time.Duration
	}{{false, time.Second, 0}, {true, 50 * time.Millisecond, 450 * time.Millisecond}, {true, time.Minute, time.Second}} {
		if got := cooldown(&Attempt{Suspect: c.suspect}, c.took); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		sem := newFairSemaphore(0)
		sem.releaseAfter(time.Second)
		began := time.Now()
		if !sem.acquire(sourceOf(""), nil) || time.Since(began) != time.Second {
			t.Errorf("the next slot was granted after %v", time.Since(began))
		}
	})
}

// Passwords and costs that would cause problems at login are rejected.
func TestHashIsRefused(t *testing.T) {
	if _, err := Hash(strings.Repeat("x", 73), LeastCost); err == nil || !strings.Contains(err.Error(), "at most 72") {
		t.Errorf("a long password: %v", err)
	}
	for _, cost := range []int{LeastCost - 1, MostCost + 1} {
		if _, err := Hash("x", cost); err == nil {
			t.Errorf("cost %d was accepted", cost)
		}
	}
	if _, err := Hash("", LeastCost); err == nil {
		t.Error("an empty password was accepted")
	}
	slow := "$2a$20$" + strings.Repeat("a", 53)
	if _, _, err := NewFiles("u", []byte("ann="+slow), "g", nil, plain); err == nil || !strings.Contains(err.Error(), "u:1") || strings.Contains(err.Error(), slow) {
		t.Errorf("a hash that takes a minute: %v", err)
	}
}

// A cached login expires after loginCacheTTL.
func TestLoginCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m loginCache
		d := digestOf("x")
		if m.add(d); !m.has(d) || m.has(digestOf("y")) {
			t.Error("the cache must contain x and only x")
		}
		time.Sleep(loginCacheTTL)
		if m.has(d) {
			t.Error("x did not expire")
		}
		for i := range 1000 {
			m.add(digestOf(strings.Repeat("z", i)))
		}
		if _, exists := m.until[d]; exists {
			t.Error("the expired entry x was not deleted")
		}
	})
}

func TestCheckHashRefusesMistakes(t *testing.T) {
	hash := "$2a$10$" + strings.Repeat("a", 53)
	for _, text := range []string{"$2a$10", hash[:59], hash + "\n", "'" + hash + "'", strings.ReplaceAll(hash, "$", "$$"), strings.ReplaceAll(hash, "$", `\$`), "{bcrypt}" + hash, "ann:" + hash,
		"${PW}", "$(PW)", `"${PW}"`, "${PW} ", "${PW:?must be set}", "#{systemEnvironment['PW']}", "{{ .Values.pw }}", "$(cat pw)", "$(admin_pw)", "$ADMIN_PW"} {
		if CheckHash(text) == nil {
			t.Errorf("%q is accepted", text)
		}
	}
	for _, text := range []string{hash, "$2a", "$ecret", "a${b}", "$2a$10off!", "$(money)"} {
		if err := CheckHash(text); err != nil {
			t.Errorf("%q: %v", text, err)
		}
	}
}
