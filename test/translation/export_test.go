package translation

import (
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/messagejson"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/storage/store"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestExportAndSend sends each test message a second time from its JSON form. The subscribers of all protocols
// must receive the same as before.
func TestExportAndSend(t *testing.T) {
	node := solo.Start(t, master.Config{})
	protocols := connectors(node)
	for i, c := range cases() {
		t.Run(c.from+" "+c.name, func(t *testing.T) {
			topic := fmt.Sprintf("T%d", i)
			if err := node.Broker.CreateDurable(t.Context(), store.Subscription{Client: "export", Name: topic, Topic: topic}); err != nil {
				t.Fatal(err)
			}
			receive := subscribeAll(t, protocols, topic)
			sendWith(t, protocols, c, topic)
			want := receive(patience)

			line := resend(t, node, must(node.Broker.BrowseDurable(t.Context(), "export", topic, master.Question{})).Messages[0].Message)
			if got := receive(patience); got != want {
				t.Errorf("%.3000s\ngot:\n%.3000s\nwant:\n%.3000s", line, got, want)
			}
		})
	}
}

// TestExportAndSendWithJava lets ActiveMQ's client compare each JMS message type with its copy. The client has duplicate
// detection, so it would also show a copy with the identity of its original.
func TestExportAndSendWithJava(t *testing.T) {
	for _, program := range []string{"java", "mvn"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed", program)
		}
	}
	node := solo.Start(t, master.Config{})
	classPath := must(exec.Command("../../scripts/jms.sh", "5.19.13").Output())
	url := fmt.Sprintf("failover:(tcp://%s)", connectors(node)[0])
	java := exec.CommandContext(t.Context(), "java", "-XX:TieredStopAtLevel=1", "-cp", strings.TrimSpace(string(classPath)), "../clients/java/Exported.java", url)
	java.Stderr = t.Output()
	in, out := must(java.StdinPipe()), must(java.StdoutPipe())
	if err := java.Start(); err != nil {
		t.Fatal(err)
	}
	var count int
	_, err := fmt.Fscanln(out, &count)
	if err == nil {
		for _, seen := range must(node.Broker.Browse(t.Context(), "exported", master.Question{})).Messages {
			resend(t, node, seen.Message)
		}
	}
	err = errors.Join(err, in.Close())
	differences := must(io.ReadAll(out))
	if err := errors.Join(err, java.Wait()); err != nil || len(differences) > 0 {
		t.Errorf("%d messages: %v\n%s", count, err, differences)
	}
}

// resend sends a stored message to its destination again from its JSON form, and returns that form.
func resend(t *testing.T, node *solo.Node, stored *message.Message) string {
	var line strings.Builder
	var n messagejson.NewMessage
	if err := new(messagejson.Of(stored)).Write(&line); err != nil {
		t.Fatal(err)
	}
	if err := messagejson.Unmarshal(strings.NewReader(line.String()), &n); err != nil {
		t.Fatal(err)
	}
	again := must(n.Decode(time.Now(), ""))
	again.Destination = stored.Destination
	must(node.Broker.Post(t.Context(), again))
	return line.String()
}
