package cli

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/quorate/quorate/internal/testkit/ca"
)

func TestRestartKeepsTheUser(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root starts a process as another user")
	}
	cmd := exec.Command("cat", consoleName, "-") // has the arguments of a node, and waits for its input
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	in, err := cmd.StdinPipe()
	if err = errors.Join(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer in.Close()
	if _, err := launchOf(cmd.Process.Pid); !errors.As(err, new(usageError)) {
		t.Errorf("got %v, want a refusal to repeat the command line of another user", err)
	}
}

func TestRestartKeepsLoginVariables(t *testing.T) {
	data := t.TempDir()
	file := ca.File(t, t.TempDir(), "activemq.xml", []byte("<broker/>"))
	restart := []string{"restart", "--wait", "2m", "--config", file, "--data", data, "--stomp", "127.0.0.1:0", "--console", "off"}
	set := func(login, value string) {
		t.Setenv(login+"_USER", value)
		t.Setenv(login+"_PASSWORD", value)
	}
	defer quorate(t, "stop", "--data", data)
	for _, login := range []string{"ACTIVEMQ_CONNECTION", "ACTIVEMQ_WEB"} {
		set(login, "ann")
		must(t, restart...)
		set(login, "")
		if _, errs, code := quorate(t, restart...); code != 1 || !strings.Contains(errs, login) {
			t.Errorf("without %s: exit status %d: %s", login, code, errs)
		}
		set(login, "ann")
	}
}
