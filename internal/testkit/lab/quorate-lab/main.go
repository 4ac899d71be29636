// Command quorate-lab is Quorate with disk and clock fault injection. Package proc starts it with a
// root directory and a control socket; see package lab.
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/quorate/quorate/internal/cli"
	"github.com/quorate/quorate/internal/testkit/lab"
)

func main() {
	world, err := lab.Open()
	if err != nil {
		fmt.Fprintln(os.Stderr, "quorate-lab:", err)
		os.Exit(1)
	}
	os.Exit(cli.Run(context.Background(), world.Node(), os.Args[1:], os.Stdout, os.Stderr))
}
