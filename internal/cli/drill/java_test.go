package drill

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/client/endpoint"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestCanaryHasTheTimeoutsOfJava(t *testing.T) {
	for name, c := range map[string]struct {
		broker       time.Duration
		options      string
		want, delays time.Duration
	}{
		"defaults":             {want: 6 * time.Second, delays: 30 * time.Second},
		"a patient connector":  {broker: time.Minute, want: 90 * time.Second, delays: 30 * time.Second},
		"no check":             {broker: -1, want: 0, delays: 30 * time.Second},
		"a patient URL":        {options: "?wireFormat.maxInactivityDuration=60000", want: 6 * time.Second, delays: 30 * time.Second},
		"a URL with its limit": {options: "?nested.wireFormat.maxInactivityDuration=1900&maxReconnectDelay=1000", want: 5700 * time.Millisecond, delays: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			n := solo.Start(t, master.Config{})
			address := n.Serve(func(ctx context.Context, conn net.Conn) {
				_ = openwire.Serve(ctx, conn, n.Broker, openwire.Options{Inactivity: c.broker})
			})
			o := Options{URL: "failover:(tcp://" + address + ")" + c.options}
			timeout, err := o.imitateJava(t.Context())
			if err != nil || timeout != c.want {
				t.Fatalf("the timeout is %v, %v; want %v", timeout, err, c.want)
			}
			target, err := endpoint.ParseURL(o.URL)
			if err != nil || max(target.Inactivity, 0) != c.want || target.MaxDelay != c.delays {
				t.Errorf("%s means %+v, %v", o.URL, target, err)
			}
		})
	}
}
