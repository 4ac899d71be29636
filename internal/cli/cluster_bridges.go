package cli

import (
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/console"
)

// printBridges prints the state of the master's network bridges to other brokers.
func printBridges(out io.Writer, all []console.Bridge) error {
	if len(all) == 0 {
		return nil
	}
	var rows [][]string
	for _, b := range all {
		state := "not connected"
		if b.Connected {
			state = "connected"
		}
		state += " for " + time.Since(b.Since).Round(time.Second).String()
		if b.Trouble != "" {
			state += ": " + b.Trouble
		}
		fetched := "-"
		if b.Duplex {
			fetched = strconv.FormatUint(b.Fetched, 10)
		}
		rows = append(rows, []string{b.Connector, b.URL, b.Broker, strconv.FormatUint(b.Forwarded, 10), fetched, strconv.Itoa(b.UnderWay), state})
	}
	fmt.Fprintln(out)
	return printTable(out, []string{"NETWORK", "URL", "BROKER", "FORWARDED", "FETCHED", "IN FLIGHT", "STATE"}, rows, nil)
}

// bridgeFaults describes each bridge that needs an operator. An unreachable remote broker is no fault of this cluster,
// and must not hold up a rolling restart.
func bridgeFaults(all []console.Bridge) (reasons []string) {
	for _, b := range all {
		switch subject := "the bridge " + b.Connector + " to " + b.URL; {
		case b.Refused:
			reasons = append(reasons, subject+" is refused")
		case b.Blocked:
			reasons = append(reasons, subject+" cannot forward some messages")
		}
	}
	return reasons
}
