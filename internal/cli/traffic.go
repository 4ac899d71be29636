package cli

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/cli/home"
	"github.com/quorate/quorate/internal/message/spelling"
	"github.com/quorate/quorate/internal/security/sslcontext"
)

// traffic holds the connection flags and the progress output of the commands that act as messaging
// clients.
type traffic struct {
	url         string
	destination string
	count       int
	threads     int
	user        string
	password    string
	tokenFile   string
	tls         *tls.Config // nil unless the URL uses TLS
	quiet       bool

	paint           painter
	out             io.Writer
	mu              sync.Mutex // guards out and lastRetryNotice
	lastRetryNotice time.Time  // when reportRetry last printed
}

func trafficOf(c *cobra.Command) *traffic {
	t := &traffic{}
	f := c.Flags()
	f.StringVar(&t.destination, "destination", "/queue/TEST", "destination as /queue/NAME or /topic/NAME; queue://NAME and topic://NAME are accepted too")
	c.PreRunE = func(c *cobra.Command, _ []string) error {
		endWithOutput()
		warnOfAmbiguity(c.ErrOrStderr(), t.destination)
		if f.Changed("broker-url") {
			return nil
		}
		return checkNoURL("--broker-url")
	}
	numberVar(f, &t.count, "count", 1000, "number of messages for all threads together; 0 runs until Ctrl-C")
	numberVar(f, &t.threads, "threads", 1, "number of threads, each with its own connection")
	t.addLoginFlags(c, "failover:(stomp://127.0.0.1:61613)")
	f.BoolVarP(&t.quiet, "quiet", "q", false, "print only the summary, without progress")
	return t
}

// addLoginFlags adds the flags for the broker's URL and the credentials. url is the default URL.
func (t *traffic) addLoginFlags(c *cobra.Command, url string) {
	f := c.Flags()
	f.StringVar(&t.url, "broker-url", url, "URL of the broker: stomp://host:port, tcp://host:port (OpenWire) or failover:(tcp://h1:61616,tcp://h2:61616). For TLS, use ssl:// or stomp+ssl:// and append ?socket.trustStore=ca.pem, or ?nested.socket.trustStore=ca.pem after a failover list")
	f.StringVar(&t.user, "user", "", "user name for the login")
	f.StringVar(&t.password, "password", "", "password for the login")
	f.StringVar(&t.tokenFile, "token-file", "", "`file` with an OAuth 2 token to use instead of --password")
}

// prepare validates the flags, sets the output, and loads the credentials.
func (t *traffic) prepare(out io.Writer) error {
	path, err := spelling.Path(t.destination)
	if err != nil {
		return usagef("--destination %q: %v", t.destination, err)
	}
	t.destination = path
	if t.threads < 1 || t.threads > 10_000 {
		return usagef("--threads %d: must be between 1 and 10000", t.threads)
	}
	if t.count < 0 {
		return usagef("--count %d: must be 0 or more", t.count)
	}
	t.out, t.paint = out, paintFor(out)
	return t.loadCredentials()
}

// loadCredentials reads the token file. For a TLS URL it also loads the key store and the trust
// store that the Java options in the environment name, as ActiveMQ's commands do.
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

// options returns the client options for connection number n.
func (t *traffic) options(n int) client.Options {
	return client.Options{Login: t.user, Passcode: t.password, TLS: t.tls, Failed: t.reportRetry, Changed: func(e client.Event) {
		if t.quiet || errors.Is(e.Err, client.ErrClosed) {
			return
		}
		if e.Err != nil {
			t.println(t.paint.colour(yellow, fmt.Sprintf("connection %d to %s lost: %v", n, e.Address, e.Err)))
			return
		}
		t.println(t.paint.colour(green, fmt.Sprintf("connection %d to %s established", n, e.Address)))
	}}
}

// reportRetry prints why a connection attempt failed, at most once every two seconds.
func (t *traffic) reportRetry(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := time.Now(); !t.quiet && now.Sub(t.lastRetryNotice) >= 2*time.Second {
		t.lastRetryNotice = now
		state := "not connected"
		if _, refused := errors.AsType[*client.ServerError](err); refused {
			state = "the broker refused the login"
		}
		fmt.Fprintln(t.out, t.paint.colour(yellow, state+", retrying: "+withTrustHint(strings.ReplaceAll(err.Error(), "\n", "; "))))
	}
}

// withTrustHint adds the remedy to the notice of a failover URL's retry, if the cause is an untrusted
// certificate. It matches text, because package migrate reports its retries as text.
func withTrustHint(notice string) string {
	if strings.Contains(notice, x509.UnknownAuthorityError{}.Error()) {
		notice += "; to trust the broker's CA, use failover:(…)?nested.socket.trustStore=FILE"
	}
	return notice
}

// share returns the number of messages for thread n. If --count is 0, it returns 0, which means no
// limit.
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

// progress calls line once per second with the seconds since the previous call, and prints the
// result unless --quiet is set. It returns when ctx ends.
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

func rate(n uint64, since time.Duration) string {
	if since <= 0 {
		return "0"
	}
	return fmt.Sprintf("%.0f", float64(n)/since.Seconds())
}
