package manual

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestClusterSetup follows the procedure of docs/installation.md for a cluster with peers. Three
// directories replace the machines, and free loopback ports replace their addresses.
func TestClusterSetup(t *testing.T) {
	blocks := slices.DeleteFunc(parseFile("docs/installation.md").blocks, func(b block) bool { return b.heading != "With a list of peers" })
	if len(blocks) != 4 {
		t.Fatalf("the procedure has %d code blocks, want 4: configure, start, check and send", len(blocks))
	}
	config, startNode, check, send := blocks[0].text(), blocks[1].text(), blocks[2].text(), blocks[3].text()

	var pairs []string
	for n := 1; n <= 3; n++ {
		for _, port := range []int{61613, 61616, 61619} {
			pairs = append(pairs, fmt.Sprintf("node%d:%d", n, port), freeAddress())
		}
	}
	loopback := strings.NewReplacer(pairs...)

	// A node finds its installation by the real path of the program, so each directory gets a copy.
	// The copies are written before other tests run, because a concurrent fork would inherit the
	// open file and cause "text file busy".
	program := must(os.ReadFile(must(proc.LabBinary())))
	var machines []shell
	for n := 1; n <= 3; n++ {
		dir := t.TempDir()
		file := loopback.Replace(strings.ReplaceAll(config, "0.0.0.0", fmt.Sprint("node", n)))
		err := errors.Join(os.Mkdir(dir+"/bin", 0o755), os.WriteFile(dir+"/bin/quorate", program, 0o755),
			os.Mkdir(dir+"/conf", 0o755), os.WriteFile(dir+"/conf/activemq.xml", []byte(file), 0o644))
		if err != nil {
			t.Fatal(err)
		}
		machines = append(machines, shell{dir: dir})
	}
	t.Parallel()

	onAll := func(ctx context.Context, script string) {
		var running sync.WaitGroup
		for _, m := range machines {
			running.Go(func() {
				if _, err := m.run(ctx, script); err != nil {
					t.Error(err)
				}
			})
		}
		running.Wait()
	}
	t.Cleanup(func() { onAll(context.Background(), "bin/quorate stop") })
	ctx := testContext(t)
	startNode = strings.Replace(startNode, "quorate start", "quorate start --wait 2m", 1) // for a busy machine
	if onAll(ctx, "export QUORATE_CONSOLE=off\n"+startNode); t.Failed() {
		return
	}
	for _, m := range machines {
		eventually(ctx, t, func() error {
			_, err := m.run(ctx, check)
			return err
		})
	}
	if out, err := machines[0].run(ctx, loopback.Replace(send)); err != nil || !strings.Contains(out, "1 acknowledged") {
		t.Errorf("the message was not received: %v\n%s", err, out)
	}
}
