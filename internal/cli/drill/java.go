package drill

import (
	"context"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/base/brokerurl"
	wire "github.com/quorate/quorate/internal/codec/openwire"
)

// Defaults of ActiveMQ's Java client. The Go client's own are much shorter, and would flatter the score.
const (
	javaConnectTimeout    = 30 * time.Second
	javaMaxReconnectDelay = 30 * time.Second
)

// imitateJava makes the canary's connections as slow to leave a silent node, and to find the next master,
// as ActiveMQ's Java client is at worst. It returns the time for which they wait for a silent node, which is 0
// without a limit. That time depends on the broker's offer, so imitateJava connects once.
func (o *Options) imitateJava(ctx context.Context) (time.Duration, error) {
	asking := o.Producer
	asking.Changed = nil
	asking.HeartBeat[1] = wire.DefaultInactivity / 3 // offers the Java client's default
	c, err := client.Dial(ctx, o.URL, asking)
	if err != nil {
		return 0, err
	}
	timeout := wire.JavaTimeout(c.Stats().Inactivity)
	c.Close()
	o.Producer.DialTimeout, o.Consumer.DialTimeout = javaConnectTimeout, javaConnectTimeout
	o.URL, err = withJavaTimeouts(o.URL, timeout)
	return timeout, err
}

// withJavaTimeouts sets the inactivity timeout of a failover URL, and the Java client's default for the
// reconnect delay. A client with any other URL does not reconnect, so that URL stays as it is.
func withJavaTimeouts(brokerURL string, timeout time.Duration) (string, error) {
	if !strings.HasPrefix(brokerURL, "failover:") {
		return brokerURL, nil
	}
	addresses, query, err := brokerurl.SplitFlat(strings.TrimPrefix(brokerURL, "failover:"))
	if err != nil {
		return "", fmt.Errorf("broker URL: %w", err)
	}
	options, err := url.ParseQuery(query)
	if err != nil {
		return "", fmt.Errorf("options of the broker URL: %w", err)
	}
	options.Del("wireFormat.maxInactivityDuration")
	options.Set("nested.wireFormat.maxInactivityDuration", strconv.FormatInt(timeout.Milliseconds(), 10))
	if !options.Has("maxReconnectDelay") {
		options.Set("maxReconnectDelay", strconv.FormatInt(javaMaxReconnectDelay.Milliseconds(), 10))
	}
	return "failover:(" + strings.Join(addresses, ",") + ")?" + options.Encode(), nil
}
