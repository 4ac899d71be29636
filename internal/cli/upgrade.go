package cli

import (
	"errors"
	"net/http"
	"strings"

	"github.com/quorate/quorate/internal/console"
)

// explainEarlierRelease replaces the errors with which a cluster refuses a restart while it has nodes of release 0.4.
func explainEarlierRelease(err error) error {
	const remedy = "restart each node on its machine, with quorate restart or systemctl"
	refusal, answered := errors.AsType[*console.Refusal](err)
	switch {
	case answered && refusal.Status == http.StatusNotFound:
		return errors.New("release 0.4 and earlier ones cannot restart a node on request: " + remedy)
	case answered && strings.Contains(refusal.Text, " is forwarded only "):
		return errors.New("the cluster still has nodes of release 0.4: " + remedy)
	}
	return err
}
