// Package processid provides the prefix that makes generated identifiers, such
// as message IDs, unique across processes.
package processid

import (
	"os"
	"strconv"
	"sync"
	"time"
)

// Prefix returns "ID:host-pid-milliseconds", modelled on ActiveMQ's identifiers.
// The time is that of the first call, so every call returns the same string.
func Prefix() string { return prefix() }

var prefix = sync.OnceValue(func() string {
	host, err := os.Hostname()
	if err != nil {
		host = "localhost"
	}
	return "ID:" + host + "-" + strconv.Itoa(os.Getpid()) + "-" + strconv.FormatInt(time.Now().UnixMilli(), 10)
})
