// Command quorate is the message broker and its command-line tools. docs/reference/cli.md describes all
// commands.
package main

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"
	_ "time/tzdata" // images without a database of time zones would send at the wrong hour

	"github.com/quorate/quorate/internal/base/zone"
	"github.com/quorate/quorate/internal/cli"
)

func main() {
	// The program is the entry point of the container image, where a command may repeat the
	// program's name, as in "activemq console".
	if len(os.Args) > 1 && slices.Contains([]string{"activemq", "quorate"}, filepath.Base(os.Args[1])) {
		os.Args = os.Args[1:]
	}
	if name := os.Getenv("TZ"); name != "" { // package time takes a rule such as CST-8 for UTC
		time.Local = cmp.Or(zone.Variable(name), time.Local)
	}
	os.Exit(cli.Main(context.Background(), os.Args[1:], os.Stdout, os.Stderr))
}
