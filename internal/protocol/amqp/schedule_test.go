package amqp

import (
	"context"
	"fmt"
	"testing"
	"time"

	client "github.com/Azure/go-amqp"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/testkit/solo"
)

func TestScheduledMessageThatIsSentAgain(t *testing.T) {
	for _, transformer := range []string{"jms", "native"} {
		for annotation, value := range map[string]any{"x-opt-delivery-cron": "* * * * *", "x-opt-delivery-delay": int64(60_000)} {
			solo.Run(t, fmt.Sprint(transformer, " ", annotation), func(t *testing.T) {
				n, address := serve(t, master.Config{}, Options{Transformer: transformer})
				ctx := t.Context()
				s, m := goSession(ctx, t, address), client.NewMessage(make([]byte, 70_000)) // a large body is written in parts
				m.Header = &client.MessageHeader{TTL: time.Hour}
				m.Annotations, m.Properties = client.Annotations{annotation: value}, &client.MessageProperties{MessageID: "id"}
				check(t, must[*client.Sender](t)(s.NewSender(ctx, "ticks", nil)).Send(ctx, m, nil))
				got := must[*client.Message](t)(must[*client.Receiver](t)(s.NewReceiver(ctx, "ticks", nil)).Receive(ctx, nil))
				if repeats := annotation == "x-opt-delivery-cron"; (got.Properties.MessageID != "id") != repeats {
					t.Errorf("the delivery has the id %v", got.Properties.MessageID)
				}
				got.DeliveryTag = nil
				check(t, must[*client.Sender](t)(s.NewSender(ctx, "work", nil)).Send(ctx, got, nil))
				if jobs := n.Broker.Usage().Jobs; jobs != 1 {
					t.Errorf("%d jobs, want the cron job, or the message that is delayed again", jobs)
				}
			})
		}
	}
}

func TestTimeToLiveStartsAfterTheDelay(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		s, m := goSession(ctx, t, address), client.NewMessage([]byte("late"))
		m.Header, m.Annotations = &client.MessageHeader{TTL: time.Second}, client.Annotations{"x-opt-delivery-delay": int64(5000)}
		check(t, must[*client.Sender](t)(s.NewSender(ctx, "q", nil)).Send(ctx, m, nil))
		must[*client.Message](t)(must[*client.Receiver](t)(s.NewReceiver(ctx, "q", nil)).Receive(ctx, nil))
	})
}

func TestAnnotationRepeatsWithoutEnd(t *testing.T) {
	solo.Test(t, func(t *testing.T) {
		_, address := serve(t, master.Config{}, Options{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		m := client.NewMessage([]byte("tick"))
		m.Annotations = client.Annotations{"x-opt-delivery-period": int64(1000), "x-opt-delivery-repeat": int32(-1)}
		check(t, must[*client.Sender](t)(goSession(ctx, t, address).NewSender(ctx, "q", nil)).Send(ctx, m, nil))
		deliveries := must[*client.Receiver](t)(goSession(ctx, t, address).NewReceiver(ctx, "q", nil))
		for range 3 {
			got := must[*client.Message](t)(deliveries.Receive(ctx, nil))
			check(t, deliveries.AcceptMessage(ctx, got))
		}
	})
}
