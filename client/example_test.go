package client_test

// These examples need a broker, so the tests in test/client run them. The manual quotes them.

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/quorate/quorate/client"
)

func Example() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	url := os.Getenv("BROKER_URL") // failover:(tcp://node1:61616,tcp://node2:61616,tcp://node3:61616)
	c, err := client.Dial(ctx, url, client.Options{Login: "ann", Passcode: os.Getenv("PASSWORD")})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	// Send returns when a majority of the nodes has stored the message.
	err = c.Send(ctx, &client.Message{Destination: "queue://orders", Text: true, Body: []byte("order 42")})
	if err != nil {
		log.Fatal(err)
	}

	err = c.Consume(ctx, client.Spec{Destination: "queue://orders"}, func(ctx context.Context, d *client.Delivery) error {
		fmt.Println(string(d.Body))
		cancel()   // a service would continue with the next message
		return nil // acknowledges the message
	})
	if !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}

func ExampleDelivery_Map() {
	ctx := context.Background()
	c, err := client.Dial(ctx, os.Getenv("BROKER_URL"), client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	err = c.Send(ctx, &client.Message{
		Destination: "queue://payments",
		Properties:  map[string]any{"amount": 500, "urgent": true},
		Map:         map[string]any{"customer": "Ann", "rate": 0.19},
	})
	if err != nil {
		log.Fatal(err)
	}

	large, err := c.Subscribe(ctx, client.Spec{Destination: "queue://payments", Selector: "amount > 100"})
	if err != nil {
		log.Fatal(err)
	}
	d, err := large.Receive(ctx)
	if err != nil {
		log.Fatal(err)
	}
	properties, err := d.Properties()
	if err != nil {
		log.Fatal(err)
	}
	payment, err := d.Map()
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(payment["customer"], "pays", properties["amount"].(int32))
	if err := d.Ack(ctx); err != nil {
		log.Fatal(err)
	}
}

func ExampleClient_Request() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	c, err := client.Dial(ctx, os.Getenv("BROKER_URL"), client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	// The responder is usually another program.
	go func() {
		log.Print(c.Consume(ctx, client.Spec{Destination: "queue://upper"}, func(ctx context.Context, d *client.Delivery) error {
			return d.Reply(ctx, &client.Message{Text: true, Body: []byte(strings.ToUpper(string(d.Body)))})
		}))
	}()

	waiting, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	reply, err := c.Request(waiting, &client.Message{Destination: "queue://upper", Text: true, Body: []byte("hello")})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(reply.Body))
}

// This example acknowledges an order and sends its invoice in one transaction, so that both happen or neither does.
func ExampleTx() {
	ctx := context.Background()
	c, err := client.Dial(ctx, os.Getenv("BROKER_URL"), client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	if err := c.Send(ctx, &client.Message{Destination: "queue://shipped", Text: true, Body: []byte("three apples")}); err != nil {
		log.Fatal(err)
	}
	shipped, err := c.Subscribe(ctx, client.Spec{Destination: "queue://shipped"})
	if err != nil {
		log.Fatal(err)
	}
	order, err := shipped.Receive(ctx)
	if err != nil {
		log.Fatal(err)
	}

	tx, err := c.Begin(ctx)
	if err != nil {
		log.Fatal(err)
	}
	if err := tx.Ack(order); err != nil {
		log.Fatal(err)
	}
	if err := tx.Send(&client.Message{Destination: "queue://invoices", Text: true, Body: []byte("3.60")}); err != nil {
		log.Fatal(err)
	}
	if err := tx.Commit(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println("invoiced", string(order.Body))
}
