package combination

import (
	"context"
	"crypto/rand"
	"strings"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
)

// An mqttClient uses Eclipse Paho with MQTT 3.1.1. With a client id its session is persistent.
type mqttClient struct {
	client paho.Client
	qos    byte
	inbox  chan paho.Message
	held   []paho.Message
}

var mqttNames = strings.NewReplacer(".", "/", ">", "#")

func dialMQTT(ctx context.Context, addr, clientID string, s Settings) (*mqttClient, error) {
	return dialMQTTSession(ctx, addr, clientID, clientID == "", s)
}

func dialMQTTSession(ctx context.Context, addr, clientID string, clean bool, s Settings) (*mqttClient, error) {
	c := &mqttClient{qos: 1, inbox: make(chan paho.Message, inboxSize)}
	if s.is("qos=2") {
		c.qos = 2
	}
	if clientID == "" {
		clientID = rand.Text()[:16]
	}
	c.client = paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + addr).SetProtocolVersion(4).
		SetClientID(clientID).SetCleanSession(clean).SetAutoReconnect(false).SetAutoAckDisabled(true).SetKeepAlive(10 * time.Minute).
		SetDefaultPublishHandler(func(_ paho.Client, m paho.Message) { c.inbox <- m }))
	if err := c.await(ctx, c.client.Connect()); err != nil {
		return nil, err
	}
	return c, nil
}

// await waits for a Paho token to complete. It also watches the connection, because Paho never
// completes the tokens of a persistent session while the connection is broken.
func (c *mqttClient) await(ctx context.Context, t paho.Token) error {
	_, connecting := t.(*paho.ConnectToken)
	for !t.WaitTimeout(100 * time.Millisecond) {
		if !connecting && !c.client.IsConnectionOpen() {
			return errConnectionLost
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return t.Error()
}

func (c *mqttClient) send(ctx context.Context, m outgoing) (string, error) {
	return "", c.await(ctx, c.client.Publish(mqttNames.Replace(m.to.name), c.qos, false, m.body))
}

func (c *mqttClient) subscribe(ctx context.Context, sub subscription) error {
	return c.await(ctx, c.client.Subscribe(mqttNames.Replace(sub.from.name), c.qos, nil))
}

func (c *mqttClient) receive(_ context.Context, wait time.Duration) (string, error) {
	if !c.client.IsConnectionOpen() {
		return "", errConnectionLost
	}
	m, ok := next(c.inbox, wait)
	if !ok {
		return "", nil
	}
	c.held = append(c.held, m)
	return string(m.Payload()), nil
}

func (c *mqttClient) commit(context.Context) error {
	for _, m := range c.held {
		if !c.client.IsConnectionOpen() {
			return errConnectionLost
		}
		m.Ack()
	}
	c.held = nil
	return nil
}

func (c *mqttClient) rollback(context.Context) error { return errMustReconnect }

func (c *mqttClient) close(context.Context) { c.client.Disconnect(1000) }
