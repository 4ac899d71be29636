package api

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/console/forward"
	"github.com/quorate/quorate/internal/console/model"
)

// requestIDHeader carries the id for model.Model.Once.
const requestIDHeader = "Quorate-Request"

// once refuses the repetition of a request. Only a node that sees both attempts can do that.
func (c *call) once(id string) error {
	if Responder(c.Request) == "" {
		return fmt.Errorf("%w: each node answers this route itself, so the header %s needs the parameter on=MEMBER", model.ErrBad, requestIDHeader)
	}
	return c.s.Once(id)
}

// ownPaths begin the routes that each node answers itself. All other routes need the master.
var ownPaths = []string{"/me", "/cluster", "/explain", "/configuration", "/inspection", "/audit", "/backups", "/copies", "/log", "/site", "/trace/history"}

func needsMaster(path string) bool {
	return path == "/cluster/transfer" || !slices.ContainsFunc(ownPaths, func(own string) bool { return strings.HasPrefix(path+"/", own+"/") })
}

// Responder returns the member that has to answer a request: a member's name, "master", "elected", or "" for the
// node that has received it.
func Responder(req *http.Request) string {
	_, pattern := describer().Handler(req)
	_, path, found := strings.Cut(pattern, " "+prefix)
	if !found {
		return ""
	}
	if needsMaster(path) {
		return forward.Master
	}
	if path == liftPath {
		return forward.Elected
	}
	var owner string
	if id, ok := strings.CutPrefix(req.URL.Path, prefix+"/copies/"); ok {
		id, _, _ = strings.Cut(id, "/")
		_, owner = splitCopyID(id)
	}
	return cmp.Or(owner, req.URL.Query().Get("on"))
}
