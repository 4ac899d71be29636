package message

import (
	"os"
	"strconv"
	"sync"
	"time"
)

// ProcessIDPrefix returns "ID:host-pid-milliseconds", modelled on ActiveMQ's identifiers.
// The time is that of the first call, so every call returns the same string.
func ProcessIDPrefix() string { return processIDPrefix() }

var processIDPrefix = sync.OnceValue(func() string {
	host, err := os.Hostname()
	if err != nil {
		host = "localhost"
	}
	return "ID:" + host + "-" + strconv.Itoa(os.Getpid()) + "-" + strconv.FormatInt(time.Now().UnixMilli(), 10)
})
