package test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// A zabbix is a running Zabbix server with its database and its API.
type zabbix struct {
	t     *testing.T
	ctx   context.Context
	url   string
	token any // nil before the login
}

// startZabbix runs PostgreSQL, and the Zabbix that scripts/zabbix.sh unpacks, on loopback.
func startZabbix(ctx context.Context, t *testing.T) *zabbix {
	t.Helper()
	z := &zabbix{t: t, ctx: ctx}
	root := strings.TrimSpace(z.run(exec.CommandContext(ctx, "../scripts/zabbix.sh")))
	ports, err := proc.Ports(3)
	if err != nil {
		t.Fatal(err)
	}
	z.startDatabase(ports[0], filepath.Join(root, "usr/share/zabbix-server-pgsql"))

	dir := t.TempDir()
	for name, text := range map[string]string{
		"zabbix.conf.php": fmt.Sprintf("<?php $DB = ['TYPE' => 'POSTGRESQL', 'SERVER' => '127.0.0.1', 'PORT' => '%d', 'DATABASE' => 'postgres',"+
			" 'USER' => 'zabbix', 'PASSWORD' => '', 'SCHEMA' => '', 'DOUBLE_IEEE754' => true];", ports[0]),
		"server.conf": fmt.Sprintf("DBHost=127.0.0.1\nDBPort=%d\nDBName=postgres\nDBUser=zabbix\nListenIP=127.0.0.1\nListenPort=%d\nSocketDir=%s\nPidFile=%[3]s/pid\n"+
			"LogType=console\nAllowRoot=1\nCacheUpdateFrequency=1\nStartPingers=0\nStartDiscoverers=0\nStartHTTPPollers=0\n", ports[0], ports[1], dir),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	libraries, _ := filepath.Glob(filepath.Join(root, "usr/lib/*-linux-gnu")) // the patterns are valid
	extensions, _ := filepath.Glob(filepath.Join(root, "usr/lib/php/2*"))
	env := append(os.Environ(), "LD_LIBRARY_PATH="+strings.Join(libraries, ":"), "ZABBIX_CONF="+filepath.Join(dir, "zabbix.conf.php"), "MIBS=")
	address := "127.0.0.1:" + strconv.Itoa(ports[2])
	php := exec.Command(filepath.Join(root, "usr/bin/php8.2"), "-n", "-q", "-d", "display_errors=0", "-d", "error_log=/dev/stderr", "-d", "max_execution_time=20",
		"-d", "extension_dir="+strings.Join(extensions, ""))
	for extension := range strings.FieldsSeq("bcmath ctype gettext mbstring pgsql xml dom xmlreader xmlwriter") {
		php.Args = append(php.Args, "-d", "extension="+extension)
	}
	php.Args, php.Env = append(php.Args, "-S", address, "-t", filepath.Join(root, "usr/share/zabbix")), env
	z.background(php)
	z.url = "http://" + address + "/api_jsonrpc.php"
	z.until("the API accepts a login", func() error {
		return z.try("user.login", map[string]any{"username": "Admin", "password": "zabbix"}, &z.token)
	})

	var samples []struct{ HostID string } // the sample host would poll an agent on this machine
	z.call("host.get", map[string]any{}, &samples)
	for _, h := range samples {
		z.call("host.update", map[string]any{"hostid": h.HostID, "status": 1}, nil)
	}
	server := exec.Command(filepath.Join(root, "usr/sbin/zabbix_server"), "-f", "-c", filepath.Join(dir, "server.conf"))
	server.Env = env
	z.background(server)
	return z
}

// startDatabase runs PostgreSQL and loads Zabbix's schema from a directory.
func (z *zabbix) startDatabase(port int, schema string) {
	z.t.Helper()
	programs, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb") // the pattern is valid
	if len(programs) == 0 {
		z.t.Fatal("the test needs Debian's package postgresql")
	}
	dir, err := os.MkdirTemp("", "zabbix") // other users cannot enter the directory of the test
	if err != nil {
		z.t.Fatal(err)
	}
	z.t.Cleanup(func() { _ = os.RemoveAll(dir) })
	var user *syscall.Credential
	if os.Geteuid() == 0 { // PostgreSQL refuses to run as root
		const nobody = 65534
		user = &syscall.Credential{Uid: nobody, Gid: nobody}
		if err := os.Chown(dir, nobody, nobody); err != nil {
			z.t.Fatal(err)
		}
	}
	postgres := func(program string, args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(filepath.Dir(programs[0]), program), args...)
		cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Credential: user}
		return cmd
	}
	z.run(postgres("initdb", "-D", dir, "-U", "zabbix", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync"))
	z.background(postgres("postgres", "-D", dir, "-F", "-h", "127.0.0.1", "-p", strconv.Itoa(port), "-k", dir, "-c", "jit=off", "-c", "statement_timeout=30s"))
	connection := fmt.Sprintf("host=127.0.0.1 port=%d user=zabbix dbname=postgres", port)
	z.until("PostgreSQL accepts connections", func() error { return postgres("pg_isready", "-d", connection).Run() })
	unzip := exec.CommandContext(z.ctx, "zcat", "schema.sql.gz", "images.sql.gz", "data.sql.gz")
	unzip.Dir = schema
	load := postgres("psql", "-q", "-v", "ON_ERROR_STOP=1", connection)
	load.Stdin = strings.NewReader(z.run(unzip) + "ANALYZE;") // without statistics, some queries of the API take minutes
	z.run(load)
}

// run returns the output of a command that must succeed.
func (z *zabbix) run(cmd *exec.Cmd) string {
	z.t.Helper()
	cmd.Stderr = z.t.Output()
	out, err := cmd.Output()
	if err != nil {
		z.t.Fatalf("%s: %v", cmd, err)
	}
	return string(out)
}

// background runs a server until the test ends.
func (z *zabbix) background(cmd *exec.Cmd) {
	z.t.Helper()
	cmd.Stdout, cmd.Stderr = z.t.Output(), z.t.Output()
	if err := cmd.Start(); err != nil {
		z.t.Fatal(err)
	}
	z.t.Cleanup(func() {
		_ = cmd.Process.Signal(os.Interrupt)
		_ = cmd.Wait()
	})
}

// until polls until check returns nil.
func (z *zabbix) until(description string, check func() error) {
	z.t.Helper()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for err := check(); err != nil; err = check() {
		select {
		case <-tick.C:
		case <-z.ctx.Done():
			z.t.Fatalf("timed out waiting until %s: %v", description, err)
		}
	}
}

// call calls a method of the API, which must succeed. result may be nil.
func (z *zabbix) call(method string, params, result any) {
	z.t.Helper()
	if err := z.try(method, params, result); err != nil {
		z.t.Fatal(err)
	}
}

func (z *zabbix) try(method string, params, result any) error {
	body, err := json.Marshal(map[string]any{"jsonrpc": "2.0", "id": 1, "method": method, "params": params, "auth": z.token})
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(context.WithoutCancel(z.ctx), http.MethodPost, z.url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json-rpc")
	response, err := (&http.Client{Timeout: time.Minute}).Do(request)
	if err != nil {
		return fmt.Errorf("%s: %w", method, err)
	}
	defer response.Body.Close()
	answer := struct{ Result, Error any }{Result: result}
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil {
		return fmt.Errorf("%s: %s: %w", method, response.Status, err)
	}
	if answer.Error != nil {
		return fmt.Errorf("%s: %v", method, answer.Error)
	}
	return nil
}
