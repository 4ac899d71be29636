package api

import (
	"encoding/hex"
	"time"

	"github.com/quorate/quorate/console"
	"github.com/quorate/quorate/console/model"
)

// A Site tells how this cluster stands to that of another site.
type Site struct {
	Follows   *console.Site `json:"follows,omitempty"`
	Succeeded *Succession   `json:"succeeded,omitempty"`
}

// A Succession says where this cluster took the place of another one.
type Succession struct {
	Cluster  string    `json:"cluster"`  // the other one, in hexadecimal digits
	Position uint64    `json:"position"` // its last entry that is here
	Time     time.Time `json:"time"`
}

// A Promotion asks for a node that follows to lead.
type Promotion struct {
	Force bool `json:"force,omitempty"` // also while the other cluster serves clients
}

var siteRoutes = []route{
	{"GET", "/site", "tell which cluster this one follows, or has succeeded", model.Monitor, nil, nil, Site{}, showSite},
	{"POST", "/site/promote", "make a node that follows another cluster lead", model.Admin, nil, Promotion{}, nil, func(c *call) (any, error) {
		var p Promotion
		if err := c.read(&p); err != nil {
			return nil, err
		}
		return nil, c.s.Promote(c.Context(), p.Force)
	}},
}

func showSite(c *call) (any, error) {
	s, err := c.s.Succeeded()
	if err != nil {
		return nil, err
	}
	out := Site{Follows: c.s.Status().Site}
	if s != nil {
		out.Succeeded = &Succession{hex.EncodeToString(s.Cluster[:]), uint64(s.Position), s.Time}
	}
	return out, nil
}
