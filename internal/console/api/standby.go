package api

import (
	"encoding/hex"
	"time"

	"github.com/quorate/quorate/internal/console"
	"github.com/quorate/quorate/internal/console/model"
)

// A Site describes this cluster's relation to the cluster at another site.
type Site struct {
	Follows   *console.Site `json:"follows,omitempty"`
	Succeeded *Succession   `json:"succeeded,omitempty"`
}

// A Succession records the point at which this cluster was promoted to replace another cluster.
type Succession struct {
	Cluster   string    `json:"cluster"`  // the replaced cluster's id, in hex
	Position  uint64    `json:"position"` // the last entry replicated from the replaced cluster
	Time      time.Time `json:"time"`
	Unchecked bool      `json:"unchecked,omitempty"` // the promotion was forced, so earlier messages may have been damaged
	Landmark  string    `json:"landmark,omitempty"`  // that entry with its master, for quorate store salvage --after
}

// A Promotion is a request to promote a standby site.
type Promotion struct {
	Force bool `json:"force,omitempty"` // promote even if the other cluster still serves clients, or messages are damaged
}

var siteRoutes = []route{
	{"GET", "/site", "show which cluster this site replicates from or has replaced", model.Monitor, nil, nil, Site{}, showSite},
	{"POST", "/site/promote", "promote a standby site", model.Admin, nil, Promotion{}, nil, func(c *call) (any, error) {
		var p Promotion
		if err := c.read(&p); err != nil {
			return nil, err
		}
		defer c.suspendTimeout()()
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
		out.Succeeded = &Succession{hex.EncodeToString(s.Cluster[:]), uint64(s.Position), s.Time, s.Unchecked, s.Landmark}
	}
	return out, nil
}
