// Package sim runs simulated clusters, one process for each seed, and reads their traces. Package
// world implements the cluster, and the directory simulator holds the program. README.md explains
// how a run is made deterministic.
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
	"github.com/quorate/quorate/test/sim/internal/world"
)

// Build builds the simulator from the product's sources, with optional patches, and returns the
// path of the binary. The output goes to .cache/sim/NAME.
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
	// The binary must not contain the directory or the commit, so that the same sources always run
	// the same way.
	args := append([]string{"build", "-trimpath", "-buildvcs=false", "-tags", overlay.SimulationTags, "-o", bin}, flags...)
	cmd := exec.Command("go", append(args, "./test/sim/simulator")...)
	cmd.Dir, cmd.Env = root, append(os.Environ(), "CGO_ENABLED=0", "GOGC=400") // the compiler is faster with fewer collections
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the simulator: %w\n%s", err, out)
	}
	return bin, nil
}

// An Outcome is the result of running one seed.
type Outcome struct {
	Seed       uint64
	Sum        uint64        // checksum of all events; depends only on the seed and the sources
	Simulated  time.Duration // virtual time
	CPU        time.Duration
	Violations uint64
	Confirmed  uint64 // number of confirmed client operations
	Lines      string // the text of the trace
	Died       string // the output of the process if it crashed or was killed

	Segments         uint64 // number of log segments that the stores have linked
	SegmentSnapshots uint64 // number of installed snapshots with retained log segments
}

// OK reports whether the run ended without a violation or a crash.
func (o *Outcome) OK() bool { return o.Violations == 0 && o.Died == "" }

func (o *Outcome) String() string {
	return fmt.Sprintf("seed %d: %v simulated in %v, %d operations confirmed, sum %016x", o.Seed, o.Simulated.Round(time.Second), o.CPU.Round(10*time.Millisecond), o.Confirmed, o.Sum)
}

// Last returns the last n lines of the trace, followed by the first n lines of the crash output.
func (o *Outcome) Last(n int) string {
	lines := strings.SplitAfter(o.Lines, "\n")
	died := strings.SplitAfter(o.Died, "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "") + strings.Join(died[:min(len(died), n)], "")
}

// How holds options that override the defaults of a seed.
type How struct {
	Rounds uint32 // number of fault rounds; 0 lets the seed decide
	Silent bool   // do not store the lines of the trace
	Mutant string // the bug to select in a simulator that has overlay.AllMutants
}

func (h How) write(f *os.File, seed uint64) error {
	b := binary.LittleEndian.AppendUint64(nil, seed)
	b = binary.LittleEndian.AppendUint32(b, h.Rounds)
	b = binary.LittleEndian.AppendUint32(b, map[bool]uint32{true: 1}[h.Silent])
	_, err := f.WriteAt(b, 8*world.WordSeed)
	return err
}

// environment makes the runtime independent of the machine: one processor and no automatic garbage
// collection.
var environment = []string{
	"GOMAXPROCS=1", "GOGC=off", "GODEBUG=asyncpreemptoff=1,containermaxprocs=0,updatemaxprocs=0", "GOTRACEBACK=all",
}

// Run runs one seed. An error means that the simulator could not be run. Violations and crashes are
// reported in the outcome.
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
	cmd.Env = append([]string{overlay.MutantVariable + "=" + how.Mutant}, environment...)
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

// watch sends SIGQUIT to a simulator that makes no progress. The process then prints its stacks and
// exits.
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

// playback matches the header that a program built with Go's faketime tag writes before each piece
// of output.
var playback = regexp.MustCompile(`(?s)\x00\x00PB.{12}`)

func read(f *os.File) (*Outcome, error) {
	head := make([]byte, world.StoryHead)
	if _, err := f.ReadAt(head, 0); err != nil {
		return nil, err
	}
	word := func(i int) uint64 { return binary.LittleEndian.Uint64(head[8*i:]) }
	trailer := make([]byte, world.StorySize-8*world.WordSegments)
	if _, err := f.ReadAt(trailer, 8*world.WordSegments); err != nil {
		return nil, err
	}
	text := make([]byte, word(world.WordText))
	if _, err := f.ReadAt(text, world.StoryHead); err != nil {
		return nil, err
	}
	return &Outcome{
		Sum: word(world.WordSum), Simulated: time.Duration(word(world.WordTime)),
		Violations: word(world.WordViolations), Confirmed: word(world.WordConfirmed), Lines: string(text),
		Segments: binary.LittleEndian.Uint64(trailer), SegmentSnapshots: binary.LittleEndian.Uint64(trailer[8:]),
	}, nil
}
