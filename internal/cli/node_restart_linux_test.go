package cli

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/console"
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

func TestStartDoesNotWaitWithoutAConnector(t *testing.T) {
	data := t.TempDir()
	t.Setenv("INVOCATION_ID", "") // in a systemd service, the status would be 0
	file := ca.File(t, data, "a.xml", []byte("<broker/>"))
	defer quorate(t, "stop", "--data", data)
	for _, args := range [][]string{{"start", file, "--console=off"}, {"restart"}, {"restart", file, "--console=off"}} {
		out, errs, code := quorate(t, append(args, "--wait=2m", "--data", data)...)
		if code != 1 || !strings.Contains(out, "no transportConnector") || !strings.Contains(out, "cannot become ready") {
			t.Fatalf("%s: exit status %d: %s%s", args, code, out, errs)
		}
	}
	must(t, "restart", file, "--console=off", "--stomp=127.0.0.1:0", "--wait=2m", "--data", data)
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
	t.Setenv("ACTIVEMQ_WEB_PASSWORD", "new")
	if _, errs, code := quorate(t, "restart", "--wait", "2m", "--data", data); code != 0 || strings.Count(errs, "to apply ACTIVEMQ_") != 1 {
		t.Errorf("with a new password: exit status %d: %s", code, errs)
	}
}

func TestStartWarnsOfOmittedLogins(t *testing.T) {
	for _, command := range []string{"start", "restart"} {
		data := t.TempDir()
		start := []string{command, "--wait=2m", "--data", data, "--stomp=127.0.0.1:0", "--console=off"}
		defer quorate(t, "stop", "--data", data)
		t.Run("with a login", func(t *testing.T) {
			t.Setenv("ACTIVEMQ_CONNECTION_USER", "ann")
			t.Setenv("ACTIVEMQ_CONNECTION_PASSWORD", "own")
			must(t, start...)
			must(t, "cluster", "lift", "--yes", "--data", data)
			must(t, "stop", "--data", data)
		})
		if out, _, code := quorate(t, start...); code != 0 || !strings.Contains(out, "of its last start: the logins") {
			t.Errorf("%s: exit status %d: %s", command, code, out)
		}
	}
}

func TestRestartChecksOmittedSettings(t *testing.T) {
	data := t.TempDir()
	file := ca.File(t, t.TempDir(), "activemq.xml", []byte(`<broker><plugins><simpleAuthenticationPlugin anonymousAccessAllowed="${open:true}"><users>
		<authenticationUser username="ann" password="${pw:default}" groups="users"/></users></simpleAuthenticationPlugin></plugins></broker>`))
	address := func() string { return fmt.Sprint("127.0.0.1:", freePort(t)) }
	self := address()
	vital := map[string]string{
		"--peers=" + self + "," + address() + "," + address(): "store.election",
		"--bin-time=100h":            "usage.binTime",
		"-Dpw=own":                   "logins",
		"ACTIVEMQ_OPTS=-Dopen=false": "logins",
		"QUORATE_SECURITY_TOKEN=0123456789abcdef": "store.securityToken",
	}
	restart := func(omitted string, more ...string) (string, int) {
		args := append([]string{"restart", "--wait=1ms", "--config", file, "--data", data, "--console=off", "--bind", self}, more...)
		for setting := range vital {
			name, value, _ := strings.Cut(setting, "=")
			if setting == omitted {
				value = ""
			}
			if name[0] != '-' {
				t.Setenv(name, value)
				if value == "" {
					os.Unsetenv(name) // an empty token is refused for another reason
				}
			} else if value != "" {
				args = append(args, setting)
			}
		}
		_, errs, code := quorate(t, args...)
		if code == 0 {
			awaitSocket(t, data)
		}
		return errs, code
	}
	defer quorate(t, "stop", "--data", data)
	restart("", "--log-level=debug")
	for setting, want := range vital {
		if errs, code := restart(setting); code != 1 || !strings.Contains(errs, want) {
			t.Fatalf("without %s: exit status %d: %s", setting, code, errs)
		}
	}
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	if errs, code := restart("", "--self", self, "--bind", taken.Addr().String()); code != 1 || !strings.Contains(errs, "for replication") {
		t.Fatalf("with an occupied port: exit status %d: %s", code, errs)
	}
	ca.File(t, data, "last-start", nil) // the check needs no record
	if errs, code := restart(""); code != 0 || !strings.Contains(errs, "changes log.level\n") {
		t.Errorf("without a harmless flag: exit status %d: %s", code, errs)
	}
}

func TestRestartFindsAnOmittedSocket(t *testing.T) {
	data := t.TempDir()
	restart := []string{"restart", "--wait=2m", "--config", ca.File(t, data, "a.xml", []byte(servingBroker)), "--data", data, "--console=off"}
	t.Setenv("QUORATE_SOCKET", filepath.Join(data, "own.sock"))
	must(t, append(restart, "--store", t.TempDir())...)
	defer quorate(t, "stop", "--data", data)
	must(t, "message", "send", "q", "text")
	t.Setenv("QUORATE_SOCKET", "")
	if _, errs, code := quorate(t, restart...); code != 1 || !strings.Contains(errs, "empty store") {
		t.Errorf("exit status %d: %s", code, errs)
	}
}

func TestRestartKeepsTheInstallation(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	t.Setenv("HOME", root)
	if err := errors.Join(os.Mkdir("bin", 0o700), os.Mkdir("conf", 0o700)); err != nil {
		t.Fatal(err)
	}
	ca.File(t, "bin", "env", []byte("export ACTIVEMQ_WEB_USER=ann ACTIVEMQ_WEB_PASSWORD=own"))
	ca.File(t, "conf", "activemq.xml", []byte(servingBroker))
	other := ca.File(t, "conf", "other.xml", []byte(servingBroker))
	must(t, "start", "--wait=2m", "--console=off")
	defer quorate(t, "stop")
	if _, errs, code := quorate(t, "restart", "--console=off", other); code != 1 || !strings.Contains(errs, "logins") {
		t.Errorf("with another file: exit status %d: %s", code, errs)
	}
	t.Setenv("ACTIVEMQ_WEB_USER", "ann")
	if out, errs, _ := quorate(t, "restart", "--wait=2m", "--stomp=127.0.0.1:0"); errs != "" || !strings.Contains(out, "activemq.xml, with ") {
		t.Errorf("with an address: %s%s", out, errs)
	}
	t.Run("from another directory", func(t *testing.T) {
		t.Setenv("ACTIVEMQ_HOME", root)
		t.Chdir(t.TempDir())
		if _, errs, code := quorate(t, "restart", "--console=off", "--stomp=127.0.0.1:0"); code != 1 || !strings.Contains(errs, "a new node") {
			t.Errorf("exit status %d: %s", code, errs)
			quorate(t, "stop", "--data=data")
		}
	})
}

func TestRestartFromAnotherDirectory(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	t.Setenv("QUORATE_BIN_TIME", "1h")
	file := ca.File(t, root, "a.xml", fmt.Appendf(nil, `<broker dataDirectory="%s/data">%s</broker>`, root, connector))
	must(t, "start", file, "--wait=2m", "--console=off", "--data=data", "--store=own", "--bin-time=2h")
	defer quorate(t, "stop", file)
	must(t, "message", "send", "q", "text", "--data=data")
	t.Chdir(t.TempDir())
	_, errs, code := quorate(t, "restart", file, "--console=off", "--socket=new.sock")
	if code != 1 || !strings.Contains(errs, "empty store") || !strings.Contains(errs, "repeat --bin-time") {
		t.Errorf("exit status %d: %s", code, errs)
	}
}

func TestRestartMayOmitZooKeeperAndASmallBin(t *testing.T) {
	data := t.TempDir()
	address := func() string { return fmt.Sprint("127.0.0.1:", freePort(t)) }
	self := address()
	restart := []string{"restart", ca.File(t, data, "a.xml", []byte(servingBroker)), "--wait=2m", "--data", data, "--console=off", "--bind", self}
	must(t, append(restart, "--zk-path=/own", "--bin-time=1h", "--bin-limit=1mb")...)
	defer quorate(t, "stop", "--data", data)
	must(t, append(restart, "--wait=1ms", "--peers="+self+","+address()+","+address())...)
	awaitSocket(t, data)
}

func awaitSocket(t *testing.T, data string) {
	t.Helper()
	answers := func() bool {
		_, err := console.NewClient(filepath.Join(data, "quorate.sock")).Status(t.Context())
		return err == nil
	}
	if !waitUntil(t.Context(), 2*time.Minute, answers) {
		t.Fatal("the node has not opened its socket")
	}
}

func TestRestartKeepsAMemberInItsCluster(t *testing.T) {
	store := t.TempDir()
	data, _ := serve(t, console.Status{Replicas: 3, Members: make([]console.Member, 3), Store: console.Store{Directory: store}})
	if _, errs, code := quorate(t, "start", "--dry-run", "--data", data, "--store", store, "--stomp=127.0.0.1:0"); code != 1 || !strings.Contains(errs, "keep peers") {
		t.Errorf("exit status %d: %s", code, errs)
	}
}

func TestRestartReadsTheSettingsOfAnyNode(t *testing.T) {
	data, dir := t.TempDir(), t.TempDir()
	restart := []string{"restart", ca.File(t, data, "a.xml", []byte(servingBroker)), "--wait=2m", "--data", data, "--console=off"}
	defer quorate(t, "stop", "--data", data)
	t.Run("start", func(t *testing.T) {
		t.Chdir(dir)
		t.Setenv("GODEBUG", "inittrace=1") // writes to standard error
		must(t, append(restart, "--bin-time=100h")...)
	})
	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	if _, errs, code := quorate(t, restart...); code != 1 || !strings.Contains(errs, "repeat --bin-time") {
		t.Errorf("exit status %d: %s", code, errs)
	}
}

func TestRestartRefusesWhatItCannotCheck(t *testing.T) {
	data, _ := serve(t, console.Status{PID: os.Getpid()}) // this process has no command line of a node
	_, errs, code := quorate(t, "restart", ca.File(t, data, "a.xml", []byte("<broker/>")), "--data", data, "--stomp=127.0.0.1:0")
	if code != 1 || !strings.Contains(errs, "so it needs --force") {
		t.Errorf("exit status %d: %s", code, errs)
	}
}
