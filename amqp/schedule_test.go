package amqp

import (
	"testing"

	client "github.com/Azure/go-amqp"

	"github.com/quorate/quorate/broker"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestForwardedDeliveryOfAJobIsNotScheduledAgain(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		n, address := serve(t, broker.Config{}, Options{})
		ctx := t.Context()
		s, m := goSession(ctx, t, address), client.NewMessage([]byte("tick"))
		m.Annotations = client.Annotations{"x-opt-delivery-cron": "* * * * *"}
		check(t, must[*client.Sender](t)(s.NewSender(ctx, "ticks", nil)).Send(ctx, m, nil))
		got := must[*client.Message](t)(must[*client.Receiver](t)(s.NewReceiver(ctx, "ticks", nil)).Receive(ctx, nil))
		got.DeliveryTag = nil
		check(t, must[*client.Sender](t)(s.NewSender(ctx, "work", nil)).Send(ctx, got, nil))
		if jobs := n.Broker.Usage().Jobs; jobs != 1 {
			t.Errorf("%d jobs, want 1", jobs)
		}
	})
}
