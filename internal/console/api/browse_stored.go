package api

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/quorate/quorate/internal/broker/master"
	"github.com/quorate/quorate/internal/console/model"
	"github.com/quorate/quorate/internal/message"
	"github.com/quorate/quorate/internal/message/wildcard"
)

// This file has the routes that browse the bin and the scheduled messages.

var jobDestinationParameter = parameter{"destination", "string", "Includes only messages for this destination. It may have wildcards, and begin with `queue://` or `topic://`."}

var storedRoutes = []route{
	{"GET", "/bin/{id}/messages", "browse the messages of an entry of the bin", model.Monitor, browseParameters, nil, Messages{}, browseBin},
	{"GET", "/bin/{id}/messages/{place}", "show a message in the bin", model.Monitor, nil, nil, Message{}, showBinned},
	{"GET", "/scheduled/messages", "browse scheduled messages with their bodies", model.Monitor, append(slices.Clip(browseParameters), jobDestinationParameter), nil, Messages{}, browseJobs},
	{"GET", "/scheduled/messages/{id}", "show a scheduled message", model.Monitor, nil, nil, Message{}, func(c *call) (any, error) {
		return c.showFirst(func(b *master.Scope) (master.Page, error) { return b.ScheduledMessage(c.PathValue("id")) })
	}},
}

func (c *call) binID() (uint64, error) {
	id, err := strconv.ParseUint(c.PathValue("id"), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%w: the bin has no entry %q", model.ErrMissing, c.PathValue("id"))
	}
	return id, nil
}

func browseBin(c *call) (any, error) {
	id, err := c.binID()
	if err != nil {
		return nil, err
	}
	return c.browseWith(func(b *master.Scope, q master.Question) (master.Page, error) { return b.BrowseBin(c.Context(), id, q) })
}

func showBinned(c *call) (any, error) {
	id, err := c.binID()
	if err != nil {
		return nil, err
	}
	return c.showFirst(func(b *master.Scope) (master.Page, error) {
		return b.BinnedMessage(id, master.Place(c.PathValue("place")))
	})
}

func browseJobs(c *call) (any, error) {
	pattern := patternOf(c.FormValue("destination"))
	matches := func(d message.Destination) bool {
		return (pattern.Kind == 0 || pattern.Kind == d.Kind) && wildcard.Match(pattern.Name, d.Name)
	}
	wanted := func(d message.Destination) bool {
		all, _ := d.Split() // the broker has accepted the list
		return pattern.Name == "" || slices.ContainsFunc(all, matches)
	}
	return c.browseWith(func(b *master.Scope, q master.Question) (master.Page, error) {
		return b.BrowseJobs(c.Context(), wanted, q)
	})
}
