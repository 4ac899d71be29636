// Command paho drives Paho for Go; see ../README.md for arguments and output.
package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
)

const patience = time.Minute

func say(event, name, value string) {
	_ = json.NewEncoder(os.Stdout).Encode(map[string]string{"event": event, name: value})
}

func main() {
	if len(os.Args) < 6 {
		fmt.Fprintln(os.Stderr, "usage: paho subscribe|send|receive HOST:PORT[,HOST:PORT…] TOPIC COUNT NAME [PAUSE_MS]")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3], os.Args[5], number(os.Args[4]), append(os.Args, "0")[6]); err != nil {
		say("failed", "reason", err.Error())
		os.Exit(1)
	}
	say("done", "mode", os.Args[1])
}

func number(s string) int {
	n, _ := strconv.Atoi(s) // invalid input counts as 0
	return n
}

func run(mode, brokers, topic, name string, count int, pause string) error {
	qos := byte(number(cmp.Or(os.Getenv("MQTT_QOS"), "1")))
	o := mqtt.NewClientOptions().SetConnectRetry(true).SetConnectRetryInterval(50 * time.Millisecond).SetMaxReconnectInterval(time.Second).
		SetStore(mqtt.NewOrderedMemoryStore()).SetCleanSession(false)
	for b := range strings.SplitSeq(brokers, ",") {
		o.AddBroker("tcp://" + b)
	}
	if mode == "send" {
		name += "-sender"
	}
	got := make(chan string, count)
	o.SetClientID(name).SetDefaultPublishHandler(func(_ mqtt.Client, m mqtt.Message) { got <- string(m.Payload()) })
	c := mqtt.NewClient(o)
	if err := wait(c.Connect()); err != nil {
		return err
	}
	defer c.Disconnect(250)
	switch mode {
	case "subscribe":
		return wait(c.Subscribe(topic, qos, nil))
	case "send":
		return send(c, topic, strings.TrimSuffix(name, "-sender"), qos, count, time.Duration(number(pause))*time.Millisecond)
	case "receive":
		return receive(got, count)
	}
	return fmt.Errorf("unknown mode %s", mode)
}

func wait(t mqtt.Token) error {
	if !t.WaitTimeout(patience) {
		return fmt.Errorf("no answer")
	}
	return t.Error()
}

// send relies on the client library to reconnect and to resend unconfirmed messages.
func send(c mqtt.Client, topic, name string, qos byte, count int, pause time.Duration) error {
	for i := range count {
		key := fmt.Sprintf("%s-%d", name, i)
		if err := wait(c.Publish(topic, qos, false, key)); err != nil {
			return err
		}
		say("confirmed", "key", key)
		<-time.After(pause)
	}
	return nil
}

func receive(got <-chan string, count int) error {
	for seen := map[string]bool{}; len(seen) < count; {
		select {
		case key := <-got:
			say("received", "key", key)
			seen[key] = true
		case <-time.After(patience):
			return fmt.Errorf("received %d of %d messages", len(seen), count)
		}
	}
	return nil
}
