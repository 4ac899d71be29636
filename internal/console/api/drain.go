package api

import (
	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
)

// A Drain is a request to move the clients of a node to the other nodes.
type Drain struct {
	Node string `json:"node,omitempty"` // the member's name; the default is the node that receives the request
}

var drainRoutes = []route{
	{"POST", "/cluster/drain", "start to move the clients of a node to the other nodes", model.Admin, nil, Drain{}, console.Status{}, func(c *call) (any, error) {
		var d Drain
		if err := c.read(&d); err != nil {
			return nil, err
		}
		return c.drain(d.Node, false)
	}},
	{"DELETE", "/cluster/drain", "let a drained node accept clients again", model.Admin,
		[]parameter{{"node", "string", "The member's name. The default is the node that receives the request."}}, nil, console.Status{},
		func(c *call) (any, error) { return c.drain(c.FormValue("node"), true) }},
}

func (c *call) drain(member string, undo bool) (any, error) {
	if err := c.s.Drain(c.Context(), member, undo); err != nil {
		return nil, err
	}
	return c.s.Status(), nil
}
