// Command simulator runs one seed and exits. Package sim builds it and passes the trace file as
// descriptor 3. The seed is in that file, not in an argument, so that all processes start with an
// identical memory layout. Addresses influence the iteration order of maps.
package main

import (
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
		link.SetClock(func() time.Duration { return time.Duration(time.Now().UnixNano()) })
		world.Run(control, story)
		story.Close()
		os.Exit(0) // goroutines that are blocked on a hung disk never return
	})
}
