package stomp

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/testkit/solo"
)

// TestScenarios runs the scripts in testdata/scenarios against a broker. The commands are:
//
//	say CLIENT                  send the input; connect first if necessary
//	read CLIENT [n=1] [sorted]  print the next frames
//	closed CLIENT               expect the broker to close the connection
//	hang-up CLIENT              close the connection from the client side
//	log hold|go|lose            pause, resume or fail later proposals
//	login USER=PASSCODE         require these credentials from now on
func TestScenarios(t *testing.T) {
	datadriven.Walk(t, "testdata/scenarios", func(t *testing.T, path string) {
		solo.Test(t, func(t *testing.T) {
			users := map[string]string{}
			h := newTestServer(t, master.Limits{}, func(o *Options) {
				o.Login = func(login, passcode, _ string) (string, error) {
					if len(users) > 0 && users[login] != passcode {
						return "", errors.New("wrong passcode")
					}
					return login, nil
				}
			})
			clients := map[string]*peer{}
			datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
				name := d.CmdArgs[0].Key
				if d.Cmd == "log" {
					h.log.Hold(name == "hold", name == "lose")
					return ""
				}
				if d.Cmd == "login" {
					users[name] = d.CmdArgs[0].Vals[0]
					return ""
				}
				c := clients[name]
				if c == nil {
					c = h.dial()
					clients[name] = c
				}
				c.t = t
				return play(c, d)
			})
		})
	})
}

func play(c *peer, d *datadriven.TestData) string {
	switch d.Cmd {
	case "say":
		c.send(d.Input)
	case "read":
		n := 1
		d.MaybeScanArgs(c.t, "n", &n)
		var lines []string
		for range n {
			f, err := c.read()
			if err != nil {
				lines = append(lines, "error: "+err.Error())
				break
			}
			lines = append(lines, print(f))
		}
		if d.HasArg("sorted") {
			slices.Sort(lines)
		}
		return strings.Join(lines, "\n") + "\n"
	case "closed":
		c.SetReadDeadline(time.Now().Add(2 * time.Minute))
		if f, err := c.r.Read(); err == nil {
			return print(f)
		} else if err != io.EOF && !strings.Contains(err.Error(), "reset") {
			return err.Error()
		}
	case "hang-up":
		c.Close()
	default:
		c.t.Fatalf("unknown command %s", d.Cmd)
	}
	return ""
}
