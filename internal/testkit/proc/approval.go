package proc

import (
	"context"
	"net/http"
	"path/filepath"
	"regexp"
	"time"

	"github.com/quorate/quorate/internal/console"
)

// ownKeyRefused matches the line that a node logs when a member does not know its key.
var ownKeyRefused = regexp.MustCompile(`refused by the peer: .* quorate cluster approve (\w+)`)

// refusedKeys receives the lines of a node's log, and passes on the key that the members refuse.
type refusedKeys chan string

func (keys refusedKeys) Write(line []byte) (int, error) {
	if found := ownKeyRefused.FindSubmatch(line); found != nil {
		select {
		case keys <- string(found[1]):
		default: // an approval is already due
		}
	}
	return len(line), nil
}

// approveUntil plays the operator who runs the command that the node's log suggests. It tries all nodes of the
// cluster, again and again, because there may be no master yet. It returns when the process has exited.
func (n *Node) approveUntil(exited <-chan struct{}, keys refusedKeys) {
	key, retry := "", time.NewTicker(200*time.Millisecond)
	defer retry.Stop()
	for {
		select {
		case <-exited:
			return
		case key = <-keys:
		case <-retry.C:
		}
		for _, member := range n.approvers {
			if key != "" && member.approve(key) == nil {
				key = ""
			}
		}
	}
}

func (n *Node) approve(key string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second) // the process may be paused
	defer cancel()
	request := map[string]string{"do": "approve", "node": key}
	return console.NewClient(filepath.Join(n.Dir, "quorate.sock")).Ask(ctx, http.MethodPost, "/members", request, nil)
}
