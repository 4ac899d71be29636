package cli

import (
	"slices"
	"strconv"
	"testing"

	"github.com/quorate/quorate/internal/console/api"
)

func TestListHasEachLastingItemOnce(t *testing.T) {
	for _, shift := range []int{-1500, -250, -1, 0, 1, 250} { // items that come or go at the front after the first page
		var items []int
		for i := range 3500 {
			items = append(items, i)
		}
		lasting, requests := slices.Clone(items[max(-shift, 0):]), 0
		got, err := joinPages(strconv.Itoa, func(offset int) (api.List[int], error) {
			if requests++; requests == 2 {
				items = items[max(-shift, 0):]
				for i := range shift {
					items = slices.Insert(items, 0, -1-i)
				}
			}
			return api.List[int]{Total: len(items), Items: items[min(offset, len(items)):min(offset+1000, len(items))]}, nil
		})
		if got = slices.DeleteFunc(got, func(i int) bool { return i < lasting[0] }); err != nil || !slices.Equal(got, lasting) {
			t.Errorf("shift %d: got %d of %d items: %v", shift, len(got), len(lasting), err)
		}
	}
}
