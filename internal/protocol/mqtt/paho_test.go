package mqtt

import (
	"fmt"
	"net"
	"net/url"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// waitToken waits for a Paho operation to succeed.
func waitToken(t *testing.T, token paho.Token) {
	t.Helper()
	if !token.WaitTimeout(testTimeout) {
		t.Fatal("timed out")
	}
	if err := token.Error(); err != nil {
		t.Fatal(err)
	}
}

// TestPaho publishes and subscribes at each QoS with the Eclipse Paho client.
func TestPaho(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		client := func(id string, clean bool) paho.Client {
			o := paho.NewClientOptions().AddBroker("tcp://" + address).SetClientID(id).SetCleanSession(clean).SetProtocolVersion(4).SetAutoReconnect(false)
			conn := solo.Dial(t, address)
			c := paho.NewClient(o.SetCustomOpenConnectionFn(func(*url.URL, paho.ClientOptions) (net.Conn, error) { return conn, nil }))
			waitToken(t, c.Connect())
			t.Cleanup(func() { c.Disconnect(1000) })
			return c
		}
		const n = 100
		sub, got := client("sub", false), make(chan string, 3*n)
		for qos := range 3 {
			waitToken(t, sub.Subscribe(fmt.Sprintf("q%d/+", qos), byte(qos), func(_ paho.Client, m paho.Message) {
				got <- fmt.Sprintf("%s %s %d", m.Topic(), m.Payload(), m.Qos())
			}))
		}
		pub := client("pub", true)
		for qos := range 3 {
			for i := range n {
				waitToken(t, pub.Publish(fmt.Sprintf("q%d/t", qos), byte(qos), false, fmt.Sprint(i)))
			}
			for i := range n {
				select {
				case m := <-got:
					if want := fmt.Sprintf("q%d/t %d %d", qos, i, qos); m != want {
						t.Fatalf("%s, want %s", m, want)
					}
				case <-time.After(testTimeout):
					t.Fatalf("message %d with QoS %d did not arrive", i, qos)
				}
			}
		}
	})
}
