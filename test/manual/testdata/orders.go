// Orders sends each input line to a queue, and prints the messages of that queue. Arguments: URL QUEUE
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"

	"github.com/quorate/quorate/client"
)

func main() {
	ctx := context.Background()
	queue := "/queue/" + os.Args[2]
	c, err := client.Dial(ctx, os.Args[1], client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	go func() {
		if err := receive(ctx, c, queue); !errors.Is(err, client.ErrClosed) {
			log.Fatal(err)
		}
	}()
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		// Send returns after the confirmation. It resends the message after a failover.
		m := &client.Message{Destination: queue, Persistent: true, Text: true, Body: []byte(input.Text())}
		if err := c.Send(ctx, m); err != nil {
			log.Fatal(err)
		}
		fmt.Println("sent", input.Text())
	}
}

func receive(ctx context.Context, c *client.Client, queue string) error {
	sub, err := c.Subscribe(ctx, client.Spec{Destination: queue})
	if err != nil {
		return err
	}
	for {
		d, err := sub.Receive(ctx)
		if err != nil {
			return err
		}
		fmt.Println("received", string(d.Body))
		// After ErrLost or ErrUnknown, the new master may redeliver the message.
		err = d.Ack(ctx)
		if err != nil && !errors.Is(err, client.ErrLost) && !errors.Is(err, client.ErrUnknown) {
			return err
		}
	}
}
