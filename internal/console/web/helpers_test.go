package web_test

import "github.com/quorate/quorate/internal/message"

func destination(queue string) message.Destination {
	return message.Destination{Kind: message.Queue, Name: queue}
}
