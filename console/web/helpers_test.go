package web_test

import "github.com/quorate/quorate/message"

func destination(queue string) message.Destination {
	return message.Destination{Kind: message.Queue, Name: queue}
}
