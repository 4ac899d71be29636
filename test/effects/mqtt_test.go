package effects

import (
	"context"
	"errors"
	"net"
	"net/url"
	"strings"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
)

// mqttClient is a connection of the Paho library. All its destinations are topics.
type mqttClient struct{ paho.Client }

func dialMQTT(ctx context.Context, c *client, o options) (conversation, error) {
	m := mqttClient{paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + c.socket.RemoteAddr().String()).
		SetCustomOpenConnectionFn(func(*url.URL, paho.ClientOptions) (net.Conn, error) { return c.socket, nil }).
		SetProtocolVersion(4).SetClientID(o["id"]).SetUsername(o["user"]).SetPassword(o["password"]).SetCleanSession(o["durable"] == "").
		SetKeepAlive(0).SetAutoReconnect(false).SetAutoAckDisabled(true).SetConnectTimeout(time.Hour))}
	return m, complete(ctx, m.Connect())
}

func complete(ctx context.Context, t paho.Token) error {
	select {
	case <-t.Done():
		return t.Error()
	case <-ctx.Done():
		return ctx.Err()
	}
}

func mqttTopic(d destination) string { return strings.ReplaceAll(d.name, ".", "/") }

func (m mqttClient) send(ctx context.Context, out outgoing) error {
	return complete(ctx, m.Publish(mqttTopic(out.to), 1, false, out.body))
}

func (m mqttClient) subscribe(ctx context.Context, s *subscription) error {
	t := m.Subscribe(mqttTopic(s.from), 1, func(_ paho.Client, in paho.Message) {
		s.deliver(incoming{map[string]string{"body": string(in.Payload())}, func(context.Context, bool) error { in.Ack(); return nil }})
	})
	if err := complete(ctx, t); err != nil {
		return err
	}
	if t.(*paho.SubscribeToken).Result()[mqttTopic(s.from)] > 2 {
		return errors.New("the subscription is refused")
	}
	return nil
}

func (m mqttClient) close() { m.Disconnect(1000) }
