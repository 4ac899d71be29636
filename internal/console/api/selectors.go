package api

import (
	"fmt"

	"github.com/quorate/quorate/internal/console/model"
)

// DeletedSelectors is the result of deleting cached selectors.
type DeletedSelectors struct {
	Deleted int `json:"deleted"`
}

func cachedSelectors(c *call) (any, error) {
	return c.s.CachedSelectors(c.Context(), c.PathValue("name"))
}

func deleteCachedSelectors(c *call) (any, error) {
	selector := c.FormValue("selector")
	if c.URL.Query().Has("selector") && selector == "" {
		return nil, fmt.Errorf("%w: the selector is empty; omit the parameter to delete all selectors", model.ErrBad)
	}
	n, err := c.s.DeleteCachedSelectors(c.Context(), c.PathValue("name"), selector)
	return DeletedSelectors{n}, err
}
