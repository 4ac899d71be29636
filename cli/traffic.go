package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/home"
	"github.com/quorate/quorate/sslcontext"
)

// traffic is what producer and consumer have in common.
type traffic struct {
	url         string
	destination string
	count       int
	threads     int
	user        string
	password    string
	tokenFile   string
	tls         *tls.Config // of connections that have it
	quiet       bool

	paint           painter
	out             io.Writer
	mu              sync.Mutex // of out
	lastRetryNotice time.Time  // when unanswered said something last
}

func trafficOf(c *cobra.Command) *traffic {
	t := &traffic{}
	f := c.Flags()
	f.StringVar(&t.destination, "destination", "/queue/TEST", "/queue/NAME or /topic/NAME; queue://NAME and topic://NAME are the same")
	numberVar(f, &t.count, "count", 1000, "how many messages, of all threads together; 0 goes on until Ctrl-C")
	numberVar(f, &t.threads, "threads", 1, "how many connections")
	t.addLoginFlags(c, "failover:(stomp://127.0.0.1:61613)")
	f.BoolVarP(&t.quiet, "quiet", "q", false, "no progress, only the summary")
	return t
}

// login adds the flags that say where to connect, and as whom.
func (t *traffic) addLoginFlags(c *cobra.Command, url string) {
	f := c.Flags()
	f.StringVar(&t.url, "broker-url", url, "where to connect: stomp://host:port or tcp://host:port (OpenWire), or failover:(tcp://h1:61616,tcp://h2:61616); with TLS ssl:// or stomp+ssl://, and ?socket.trustStore=ca.pem")
	f.StringVar(&t.user, "user", "", "name to log in with")
	f.StringVar(&t.password, "password", "", "password to log in with")
	f.StringVar(&t.tokenFile, "token-file", "", "`file` with an OAuth 2 token to log in with, in place of --password")
}

// prepare checks the flags and takes the output.
func (t *traffic) prepare(out io.Writer) error {
	var err error
	if t.destination, err = destinations(t.destination); err != nil {
		return err
	}
	if t.threads < 1 || t.threads > 10_000 {
		return usagef("--threads %d: want 1 to 10000", t.threads)
	}
	if t.count < 0 {
		return usagef("--count %d: want 0 or more", t.count)
	}
	t.out, t.paint = out, paintFor(out)
	return t.loadCredentials()
}

// stores reads the token, and the stores that ActiveMQ's own commands take from the environment.
func (t *traffic) loadCredentials() error {
	if err := t.readToken(); err != nil {
		return err
	}
	if !strings.Contains(t.url, "ssl://") {
		return nil
	}
	t.tls = &tls.Config{}
	options, err := home.Options(os.Environ())
	if err != nil {
		return err
	}
	stores := sslcontext.JavaClient(options)
	return stores.Apply(t.tls)
}

// options are those of connection number n.
func (t *traffic) options(n int) client.Options {
	return client.Options{Login: t.user, Passcode: t.password, TLS: t.tls, Failed: t.reportRetry, Changed: func(e client.Event) {
		if t.quiet || errors.Is(e.Err, client.ErrClosed) {
			return
		}
		if e.Err != nil {
			t.println(t.paint.colour(yellow, fmt.Sprintf("connection %d to %s lost: %v", n, e.Address, e.Err)))
			return
		}
		t.println(t.paint.colour(green, fmt.Sprintf("connection %d to %s", n, e.Address)))
	}}
}

// unanswered says, at most every two seconds, why there is no connection.
func (t *traffic) reportRetry(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := time.Now(); !t.quiet && now.Sub(t.lastRetryNotice) >= 2*time.Second {
		t.lastRetryNotice = now
		fmt.Fprintln(t.out, t.paint.colour(yellow, "still trying: "+strings.ReplaceAll(err.Error(), "\n", "; ")))
	}
}

// share gives the number of messages of thread n: 0 is without end.
func (t *traffic) share(n int) int {
	share := t.count / t.threads
	if n < t.count%t.threads {
		share++
	}
	return share
}

func (t *traffic) println(text string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	fmt.Fprintln(t.out, text)
}

// progress calls line each second with the seconds since the last call and
// says what it gives, until ctx ends.
func (t *traffic) progress(ctx context.Context, line func(seconds float64) string) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	last := time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			if text := line(now.Sub(last).Seconds()); !t.quiet {
				t.println(text)
			}
			last = now
		}
	}
}

// rest waits for a time, or until ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func rate(n uint64, since time.Duration) string {
	if since <= 0 {
		return "0"
	}
	return fmt.Sprintf("%.0f", float64(n)/since.Seconds())
}
