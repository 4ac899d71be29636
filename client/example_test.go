package client_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/quorate/quorate/client"
)

func Example() {
	url := os.Getenv("BROKER_URL") // for example failover:(tcp://mq1:61616,tcp://mq2:61616,tcp://mq3:61616)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c, err := client.Dial(ctx, url, client.Options{Login: "app", Passcode: "secret"})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	// Send returns when a majority of the nodes has stored the message.
	err = c.Send(ctx, &client.Message{
		Destination: "/queue/orders", Persistent: true, Text: true, Body: []byte("three apples"),
		Headers: []client.Header{{Name: "customer", Value: "7"}},
	})
	if err != nil {
		log.Fatal(err)
	}

	orders, err := c.Subscribe(ctx, client.Spec{Destination: "/queue/orders", Selector: "customer = 7"})
	if err != nil {
		log.Fatal(err)
	}
	order, err := orders.Receive(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s for customer %s\n", order.Body, order.Header("customer"))

	// Acknowledge the order and send its invoice in one transaction, so that both happen or neither
	// does.
	tx, err := c.Begin(ctx)
	if err != nil {
		log.Fatal(err)
	}
	if err := tx.Ack(order); err != nil {
		log.Fatal(err)
	}
	if err := tx.Send(&client.Message{Destination: "/queue/invoices", Persistent: true, Text: true, Body: []byte("3.60")}); err != nil {
		log.Fatal(err)
	}
	if err := tx.Commit(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println("invoiced")
}
