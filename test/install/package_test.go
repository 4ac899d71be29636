package install

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestPackagedService runs the command of the systemd unit below a temporary root directory, and
// runs other commands from an unrelated directory.
func TestPackagedService(t *testing.T) {
	root, address := t.TempDir(), freeAddress()
	file, data := root+"/etc/quorate/activemq.xml", root+"/var/lib/quorate"
	write(t, root+"/usr/bin/quorate", read(must(proc.Binary())), 0o755)
	write(t, root+"/var/lib/quorate/.keep", "", 0o644)
	write(t, root+"/etc/default/quorate", "# a comment\nSTORE_NAME=\"kahadb\"\n", 0o644)
	write(t, file, `<broker dataDirectory="${activemq.data}">
		<persistenceAdapter><kahaDB directory="${activemq.data}/${STORE_NAME}"/></persistenceAdapter>
		<transportConnectors><transportConnector uri="tcp://`+address+`"/></transportConnectors></broker>`, 0o644)
	unit := regexp.MustCompile(`ExecStart=(.*) --log-file`).FindStringSubmatch(read("../../deploy/package/quorate.service"))[1]
	argv := strings.Fields(strings.ReplaceAll(" "+unit, " /", " "+root+"/"))
	service := program{t, argv[0], "/", []string{"STORE_NAME=kahadb", "QUORATE_CONSOLE=off"}}
	shell := program{t: t, path: argv[0], dir: t.TempDir()}
	if _, err := os.Stat("/etc/default/activemq"); err == nil {
		t.Skip("this machine has settings of ActiveMQ, which take precedence")
	}

	kill := service.serve(argv[1:]...)
	shell.expect(0, "", "producer", "--broker-url", retryingURL(address), "--destination", "/queue/kept", "--count", "3")
	shell.expect(0, "is running", "status")
	shell.expect(0, "is running", "status", "--config", file)
	shell.expect(1, "not running", "status", "--data", root+"/other")
	shell.expect(0, "", "backup", root+"/backup")
	kill()

	if err := os.RemoveAll(data + "/kahadb"); err != nil {
		t.Fatal(err)
	}
	write(t, root+"/copy.xml", `<broker/>`, 0o644)
	shell.expect(2, "depends on the working directory", "restore", root+"/backup", "--config", root+"/copy.xml")
	shell.expect(0, data+"/kahadb", "restore", root+"/backup", "--config", file)
	service.serve(argv[1:]...)
	shell.expect(0, "", "consumer", "--broker-url", retryingURL(address), "--destination", "/queue/kept", "--count", "3")
	if left := must(os.ReadDir(shell.dir)); len(left) > 0 {
		t.Errorf("the commands wrote to the working directory: %v", left)
	}
	if os.Chown(data, 65534, 65534) == nil { // succeeds only for root
		shell.expect(1, "use systemctl", "restart")
	}
}
