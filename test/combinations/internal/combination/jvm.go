package combination

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// A jvm is a Java program of test/clients/combinations that serves many scenarios at once.
// A request is the line "ID COMMAND ARGUMENT...", and its reply is "ID ok|refused|error TEXT".
// Tabs separate the fields. The program exits at the end of its input.
type jvm struct {
	cmd    *exec.Cmd
	input  io.WriteCloser
	ids    atomic.Int64
	calls  sync.Map // channels for the replies, by ID
	exited chan struct{}
}

// errRolledBack means that a transaction certainly did not commit.
var errRolledBack = errors.New("rolled back")

// ErrNoJava means that Java or ActiveMQ's libraries are not available.
var ErrNoJava = errors.New("ActiveMQ's libraries are not available (make deps fetches them)")

// startJVM compiles and starts a program. The script prints the class path of its libraries.
func startJVM(dir, program, script string, args ...string) (*jvm, error) {
	root, err := proc.Root()
	if err != nil {
		return nil, err
	}
	out, err := exec.Command(filepath.Join(root, "scripts", script), args...).Output()
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrNoJava, script, err)
	}
	sources, classes := filepath.Join(root, "test", "clients", "combinations"), filepath.Join(dir, program)
	libraries := strings.TrimSpace(string(out))
	compile := exec.Command("javac", "-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC", "-J-XX:CompileThresholdScaling=5", "-proc:none", "-cp", libraries, "-d", classes,
		filepath.Join(sources, program+".java"), filepath.Join(sources, "Requests.java"))
	if out, err := compile.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("compile %s: %w\n%s", program, err, out)
	}
	j := &jvm{exited: make(chan struct{})}
	j.cmd = exec.Command("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m", "-Xmn32m",
		"-XX:-UsePerfData", "-XX:CompileThresholdScaling=5", "-cp", classes+":"+libraries, program)
	if os.Getenv("QUORATE_ECHO") != "" {
		j.cmd.Stderr = os.Stderr
	}
	if j.input, err = j.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	output, err := j.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := j.cmd.Start(); err != nil {
		return nil, err
	}
	go j.read(output)
	return j, nil
}

func (j *jvm) read(output io.Reader) {
	defer close(j.exited)
	lines := bufio.NewScanner(output)
	lines.Buffer(nil, 4*largeBody)
	for lines.Scan() {
		id, reply, _ := strings.Cut(lines.Text(), "\t")
		if waiting, ok := j.calls.Load(id); ok {
			waiting.(chan string) <- reply
		}
	}
}

// newName returns a name that is unique in this program.
func (j *jvm) newName() string { return strconv.FormatInt(j.ids.Add(1), 10) }

func (j *jvm) call(ctx context.Context, words ...string) (string, error) {
	id, replies := j.newName(), make(chan string, 1)
	j.calls.Store(id, replies)
	defer j.calls.Delete(id)
	if _, err := io.WriteString(j.input, id+"\t"+strings.Join(words, "\t")+"\n"); err != nil {
		return "", fmt.Errorf("java %s: %w", words[0], err)
	}
	select {
	case reply := <-replies:
		switch status, text, _ := strings.Cut(reply, "\t"); status {
		case "ok":
			return text, nil
		case "refused":
			return "", fmt.Errorf("%w: %s", errRolledBack, text)
		default:
			return "", fmt.Errorf("java %s: %s", words[0], text)
		}
	case <-j.exited:
		return "", fmt.Errorf("java %s: the program has exited", words[0])
	case <-ctx.Done():
		return "", fmt.Errorf("java %s: %w", words[0], ctx.Err())
	}
}

func (j *jvm) stop() error {
	j.input.Close()
	<-j.exited
	return j.cmd.Wait()
}
