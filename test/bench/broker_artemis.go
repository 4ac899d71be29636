package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// artemis is a single Artemis broker whose journal syncs every write (the default). Artemis
// measures the disk when the instance is created and tunes its sync interval to the result.
type artemis struct {
	processes
	addr    string
	version string
}

func (a *artemis) Name() string { return "Artemis " + a.version + ", one node" }

func (a *artemis) Start(dir string) error {
	home, err := filepath.Glob("../../.cache/artemis/apache-artemis-*")
	if err != nil || len(home) == 0 {
		return notInstalledError("not installed; scripts/brokers.sh fetches it")
	}
	a.version = strings.TrimPrefix(filepath.Base(home[0]), "apache-artemis-")
	if _, err := exec.LookPath("java"); err != nil {
		return notInstalledError("no java; apt-get install --no-install-recommends default-jre-headless")
	}
	ports, err := proc.Ports(1)
	if err != nil {
		return err
	}
	a.addr = fmt.Sprintf("127.0.0.1:%d", ports[0])
	instance := filepath.Join(dir, "broker")
	err = runCommand(filepath.Join(home[0], "bin", "artemis"), "create", instance, "--silent", "--user", "guest", "--password", "guest", "--allow-anonymous",
		"--host", "127.0.0.1", "--default-port", fmt.Sprint(ports[0]), "--no-web",
		"--no-amqp-acceptor", "--no-hornetq-acceptor", "--no-mqtt-acceptor", "--no-stomp-acceptor")
	if err != nil {
		return err
	}
	if err := a.start(filepath.Join(dir, "out.log"), nil, filepath.Join(instance, "bin", "artemis"), "run"); err != nil {
		return err
	}
	return waitPort(a.addr, startTimeout)
}
