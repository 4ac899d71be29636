// Command raceflags prints the flags of go test that enable the race detector with the patches of
// overlay.Race. It runs in the root of the repository, and writes the patched files to .cache/race.
package main

import (
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/quorate/quorate/internal/testkit/overlay"
)

func main() {
	const dir = ".cache/race"
	if err := os.MkdirAll(dir, 0o755); err != nil {
		log.Fatal(err)
	}
	flags, err := overlay.Write(".", dir, overlay.Race...)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("-race", strings.Join(flags, " "))
}
