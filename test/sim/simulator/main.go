// Command simulator runs one seed and exits. Package sim builds it and passes the trace file as
// descriptor 3. The seed is in that file, not in an argument, so that all processes start with an
// identical memory layout. Addresses influence the iteration order of maps.
package main

import (
	"crypto/rand"
	randv2 "math/rand/v2"
	"os"
	"time"

	"github.com/quorate/quorate/internal/cluster/replica/link"
	"github.com/quorate/quorate/test/sim/internal/world"
)

func main() {
	story, err := world.OpenStory(os.NewFile(3, "story"))
	if err != nil {
		panic(err)
	}
	time.Local = time.UTC
	run(story.Seed, func() {
		var key [32]byte
		key[0] = byte(story.Seed)
		rand.Reader = randv2.NewChaCha8(key)
		link.SetClock(func() time.Duration { return time.Duration(time.Now().UnixNano()) })
		world.Run(control, story)
		story.Close()
		os.Exit(0) // goroutines that are blocked on a hung disk never return
	})
}
