package test

import (
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/testkit/proc"
)

// TestJMXClient reads a master and a slave with the JDK's JMX API and with JConsole's client code,
// over Jolokia's JMX connector.
func TestJMXClient(t *testing.T) {
	tools, ctx := monitoringTools(t), timeout(t, 5*time.Minute)
	c, consoles := withConsoles(t, proc.Setup{})
	master := c.Master(ctx)
	traffic(ctx, t, c) // adds the MBeans of connections, consumers and producers
	const internals = "jdk.jconsole/sun.tools.jconsole=ALL-UNNAMED"
	classes := t.TempDir()
	if out, err := exec.CommandContext(ctx, "javac", "--add-exports", internals, "-d", classes, "clients/jmx/StandardClient.java").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	java := []string{"--add-opens", internals, "-Djava.awt.headless=true", "-cp", classes + ":" + filepath.Join(tools, "../jmx/*"), "StandardClient"}
	for role, n := range map[string]*proc.Node{"master": master, "slave": c.Others(master)[0]} {
		client := exec.CommandContext(ctx, "java", slices.Concat(java, []string{consoles[n], "ganinfo_mq", role})...)
		client.Stderr = t.Output()
		if out, err := client.Output(); err != nil || string(out) != "done\n" {
			t.Errorf("%s: %v\n%s", role, err, out)
		}
	}
}
