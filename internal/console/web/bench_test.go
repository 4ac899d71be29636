package web_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
)

// BenchmarkManyQueues measures typical monitoring and console requests on a master with 100,000
// queues.
func BenchmarkManyQueues(b *testing.B) {
	const queues, creators = 100_000, 64
	s := open(b, true)
	var creating sync.WaitGroup
	for c := range creators {
		creating.Go(func() {
			for i := c; i < queues; i += creators {
				if err := s.Broker.Create(b.Context(), message.Destination{Kind: message.Queue, Name: fmt.Sprintf("orders.%06d", i)}); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	creating.Wait()
	const beans = "/api/jolokia/read/org.apache.activemq:type=Broker,brokerName=localhost"
	for name, path := range map[string]string{
		"scrape": "/metrics", "scrape-per-object": "/metrics?per_object=true", "one-queue": beans + ",destinationType=Queue,destinationName=orders.000017/QueueSize",
		"telegraf": beans + ",destinationType=Queue,destinationName=*/QueueSize,EnqueueCount,ConsumerCount,DispatchCount,DequeueCount,ProducerCount,InFlightCount",
		"feed":     "/admin/xml/queues.jsp", "first-page": "/api/v1/queues", "search": "/api/v1/queues?search=9*17&sort=-messages&limit=20", "overview": "/api/v1/overview", "broker": beans,
	} {
		b.Run(name, func(b *testing.B) {
			began := model.ReadProcess().CPU // measure CPU time: wall-clock time is unreliable on a busy machine
			for b.Loop() {
				if code, body := s.do(request{path: path, user: "monitor"}); code != 200 {
					b.Fatalf("%d %.200s", code, body)
				}
			}
			b.ReportMetric(float64((model.ReadProcess().CPU-began).Microseconds())/1000/float64(b.N), "cpu-ms/op")
		})
	}
}
