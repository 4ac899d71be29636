// Command raceflags prints the flags of go test that enable the race detector with the patches of
// overlay.Race. With -orders, it prints the flags for overlay.Orders instead. It runs in the root of the
// repository, and writes the patched files to .cache.
package main

import (
	"flag"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/quorate/quorate/internal/testkit/overlay"
)

func main() {
	orders := flag.Bool("orders", false, "vary the order of goroutines instead of detecting data races")
	flag.Parse()
	dir, patches := ".cache/race", overlay.Race
	if *orders {
		dir, patches = ".cache/orders", overlay.Orders
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		log.Fatal(err)
	}
	flags, err := overlay.Write(".", dir, patches...)
	if err != nil {
		log.Fatal(err)
	}
	if !*orders {
		// The race detector enables cgo. The tag keeps the zstd library of the product, which needs no C compiler.
		flags = append(flags, "-race", "-tags=pebblegozstd")
	}
	fmt.Println(strings.Join(flags, " "))
}
