package install

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// A windows is a running Wine with the unpacked archive in C:\q, which is the working directory.
type windows struct {
	wine program
	dir  string // C:\q on this machine
}

func startWindows(t *testing.T) windows {
	if runtime.GOARCH != "amd64" {
		t.Skip("Wine needs an amd64 processor for the Windows build")
	}
	root, dir := tool(t, "wine"), t.TempDir()
	command(t, "sh", "-c").run(`tar -xzf ../../dist/*-windows-amd64.tar.gz --strip-components=1 -C "$0"`, dir)
	// The root is writable, so Wine sets up its drive only once.
	id := startContainer(t, "--network=host", "--init", "-v", dir+":/wine/drive_c/q", "--workdir=/wine/drive_c/q", "--tmpfs=/tmp",
		"-eWINEPREFIX=/wine", "-eWINEDEBUG=-all", "-eWINEDLLOVERRIDES=mscoree,mshtml=", "-eLC_ALL=C.UTF-8", "-eQUORATE_SECURITY_TOKEN=a-long-enough-s3cret",
		"--rootfs", root, "sh", "-c", "wineserver -p && wine wineboot && touch booted && exec sleep infinity")
	command(t, "test").await("-e", dir+"/booted")
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(command(t, "sh", "-c").try(`tail -n 40 "$0"/*/*.log`, dir))
		}
	})
	return windows{podman(t).with("exec", id, "wine"), dir}
}

func (w windows) quorate(args ...string) string {
	w.wine.t.Helper()
	return w.wine.with(`bin\quorate.exe`).run(args...)
}

// kill terminates the node of a data directory.
func (w windows) kill(data string) {
	w.wine.t.Helper()
	w.wine.run("taskkill", "/f", "/pid", strings.TrimSpace(read(filepath.Join(w.dir, data, "quorate.pid"))))
	until(w.wine.t, "the node survives", func() (bool, string) {
		out, _ := w.wine.try(`bin\quorate.exe`, "status", "--data", data)
		return strings.Contains(out, "not running"), out
	})
}

func TestWindowsSystemCalls(t *testing.T) {
	w := startWindows(t)
	command(t, "env", "GOOS=windows", "GOARCH=amd64").run("go", "test", "-c", "-vet=off", "-o", w.dir, "../../internal/base/platform")
	w.wine.expect(0, "PASS: TestPipeBelongsToOneUser", "platform.test.exe", "-test.v", "-test.timeout=1m")
}

func TestWindowsNode(t *testing.T) {
	const data, config = "my dätä", "--config=xbean:file:///C:/q/node.xml"
	w := startWindows(t)
	write(t, w.dir+"/node.xml", `<broker dataDirectory="C:\q\`+data+`">
		<persistenceAdapter><kahaDB directory="file:/C:/q/kahadb"/></persistenceAdapter>
		<transportConnectors><transportConnector uri="tcp://127.0.0.1:61616"/></transportConnectors></broker>`)
	ready := func(verb string) { t.Helper(); w.quorate(verb, config, "--ready", "--wait=3m") }
	ready("start")
	w.wine.expect(1, "already running", `bin\quorate.exe`, "console", config)
	l := startLoad(t, nodeURL, "")
	l.advance(1000)
	w.kill(data)
	ready("start")
	l.advance(10)
	w.quorate("backup", "backups", config)
	ready("restart")
	l.verify(nodeURL)

	w.quorate("backup", "backups", config)
	if out := w.quorate("stop", config); !strings.Contains(out, "process") || strings.Contains(out, "killing") {
		t.Errorf("stop: %s", out)
	}
	w.quorate("store", "verify", "kahadb")
	if err := os.RemoveAll(w.dir + "/kahadb"); err != nil {
		t.Fatal(err)
	}
	w.quorate("restore", "backups", config)
	ready("start")
	l.verify(nodeURL)
}

// TestWindowsCluster also runs the operations that replace files: a repair, a snapshot, a recovery
// and the fence of a replaced node.
func TestWindowsCluster(t *testing.T) {
	w := startWindows(t)
	data := func(node int) string { return fmt.Sprint("node", node) }
	start := func(node int) {
		link := fmt.Sprint("127.0.0.1:", 7000+node)
		w.quorate("start", "--wait=1ms", "--data", data(node), "--peers=127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003", "--self", link, "--bind", link,
			"--stomp=off", fmt.Sprint("--openwire=127.0.0.1:", 61615+node), fmt.Sprint("--console=127.0.0.1:", 8160+node))
	}
	complete := func(node int) {
		w.wine.await(`bin\quorate.exe`, "cluster", "status", "--complete", "--data", data(node))
	}
	for node := range 3 {
		start(node + 1)
	}
	complete(1)
	l := startLoad(t, clusterURL, "")
	for _, damaged := range []string{"", "log/*.wal", "store/*/MANIFEST-*", "WATERMARK"} {
		l.advance(50)
		master := findMaster(t)
		w.kill(data(master))
		l.advance(50)
		if damaged != "" {
			command(t, "sh", "-c").run(`shred -n1 --exact "$0"/store/`+damaged, filepath.Join(w.dir, data(master)))
		}
		start(master)
		complete(master)
	}
	l.verify(clusterURL)
	w.quorate("cluster", "verify", "--data=node1")

	for node := range 3 {
		w.kill(data(node + 1))
	}
	w.quorate("cluster", "recover", "--yes", "node1")
	start(1)
	l.verify(nodeURL)
	start(2)
	command(t, "test").await("-e", w.dir+"/node2/store/SUCCEEDED")
}
