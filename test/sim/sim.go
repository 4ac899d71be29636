// Package sim runs simulated clusters, each a seed and a process of its own, and
// reads what they tell. The cluster itself is in package world, the program in
// simulator; README.md tells how both become deterministic.
package sim

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/testkit/overlay"
	"github.com/quorate/quorate/test/sim/world"
)

// Build builds the simulator with the product's sources as they are, or with
// patches to them, and gives its path. What is built lies in .cache/sim/NAME.
func Build(root, name string, patches ...overlay.Patch) (string, error) {
	dir := filepath.Join(root, ".cache", "sim", name)
	if err := os.RemoveAll(dir); err != nil {
		return "", err
	}
	if err := os.MkdirAll(filepath.Join(dir, "src"), 0o755); err != nil {
		return "", err
	}
	flags, err := overlay.Write(root, filepath.Join(dir, "src"), append(patches, overlay.Simulation...)...)
	if err != nil {
		return "", err
	}
	bin := filepath.Join(dir, "simulator")
	// Neither the place nor the commit may be in it: the same sources have to run the same way.
	args := append([]string{"build", "-trimpath", "-buildvcs=false", "-tags", overlay.SimulationTags, "-o", bin}, flags...)
	cmd := exec.Command("go", append(args, "./test/sim/simulator")...)
	cmd.Dir, cmd.Env = root, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the simulator: %w\n%s", err, out)
	}
	return bin, nil
}

// An Outcome is what became of a seed.
type Outcome struct {
	Seed       uint64
	Sum        uint64        // over every event; the same whenever the seed is run with these sources
	Simulated  time.Duration // virtual time
	CPU        time.Duration
	Violations uint64
	Confirmed  uint64 // operations of clients
	Lines      string // the story, without its oldest lines if it was cut
	Died       string // what the process said when it did not end by itself
}

// OK reports whether nothing was wrong.
func (o *Outcome) OK() bool { return o.Violations == 0 && o.Died == "" }

func (o *Outcome) String() string {
	return fmt.Sprintf("seed %d: %v simulated in %v, %d operations confirmed, sum %016x", o.Seed, o.Simulated.Round(time.Second), o.CPU.Round(10*time.Millisecond), o.Confirmed, o.Sum)
}

// Last gives the last n lines of the story, and of what the process said.
func (o *Outcome) Last(n int) string {
	lines := strings.SplitAfter(o.Lines, "\n")
	died := strings.SplitAfter(o.Died, "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "") + strings.Join(died[:min(len(died), n)], "")
}

// How a seed is run, other than as it says.
type How struct {
	Rounds uint32 // storms, 0: as many as the seed has
	Silent bool   // keep no lines
}

func (h How) write(f *os.File, seed uint64) error {
	b := binary.LittleEndian.AppendUint64(nil, seed)
	b = binary.LittleEndian.AppendUint32(b, h.Rounds)
	b = binary.LittleEndian.AppendUint32(b, map[bool]uint32{true: 1}[h.Silent])
	_, err := f.WriteAt(b, 8*world.WordSeed)
	return err
}

// environment keeps the runtime from looking at the machine: one processor, no
// garbage collection of its own.
var environment = []string{
	"GOMAXPROCS=1", "GOGC=off", "GODEBUG=asyncpreemptoff=1,containermaxprocs=0,updatemaxprocs=0", "GOTRACEBACK=all",
}

// Run runs one seed. An error is one of running it; what is wrong with the cluster
// is in the outcome.
func Run(ctx context.Context, bin string, seed uint64, how How) (*Outcome, error) {
	story, err := os.CreateTemp("", "story-")
	if err != nil {
		return nil, err
	}
	defer story.Close()
	if err := errors.Join(os.Remove(story.Name()), story.Truncate(world.StorySize), how.write(story, seed)); err != nil {
		return nil, err
	}
	var output strings.Builder
	cmd := exec.CommandContext(ctx, bin)
	cmd.Args = []string{"simulator"}
	cmd.Env = environment
	cmd.ExtraFiles = []*os.File{story}
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	done := make(chan struct{})
	var watcher sync.WaitGroup
	watcher.Go(func() { watch(cmd.Process, story, done) })
	err = cmd.Wait()
	close(done)
	watcher.Wait()
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	o, err2 := read(story)
	if err2 != nil {
		return nil, err2
	}
	o.Seed = seed
	if cmd.ProcessState != nil {
		o.CPU = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	if err != nil {
		o.Died = fmt.Sprintf("the process died: %v\n%s", err, playback.ReplaceAllString(output.String(), ""))
	}
	return o, nil
}

// watch asks a process in which nothing happens any more where it is, which ends it.
func watch(p *os.Process, story *os.File, done <-chan struct{}) {
	const stallTimeout = 2 * time.Minute
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	last, since := uint64(0), time.Now()
	for {
		select {
		case <-done:
			return
		case <-tick.C:
		}
		head := make([]byte, world.StoryHead)
		if _, err := story.ReadAt(head, 0); err != nil {
			return
		}
		if sum := binary.LittleEndian.Uint64(head[8*world.WordSum:]); sum != last {
			last, since = sum, time.Now()
		}
		if time.Since(since) > stallTimeout {
			_ = p.Signal(syscall.SIGQUIT)
			since = time.Now()
		}
	}
}

// playback is what a program with Go's tag faketime puts before each piece of output.
var playback = regexp.MustCompile(`(?s)\x00\x00PB.{12}`)

func read(f *os.File) (*Outcome, error) {
	head := make([]byte, world.StoryHead)
	if _, err := f.ReadAt(head, 0); err != nil {
		return nil, err
	}
	word := func(i int) uint64 { return binary.LittleEndian.Uint64(head[8*i:]) }
	text := make([]byte, word(world.WordText))
	if _, err := f.ReadAt(text, world.StoryHead); err != nil {
		return nil, err
	}
	return &Outcome{
		Sum: word(world.WordSum), Simulated: time.Duration(word(world.WordTime)),
		Violations: word(world.WordViolations), Confirmed: word(world.WordConfirmed), Lines: string(text),
	}, nil
}
