package api

import (
	"testing"

	"github.com/quorate/quorate/internal/console/model"
)

func TestSearchMatchesEachField(t *testing.T) {
	all := [][]string{{"app", "billing", "orders.eu"}}
	for text, want := range map[string]int{"bill*": 1, "orders.*": 1, "app billing": 1, "app*eu": 1, "illing*": 0} {
		same := func(fields *[]string) []string { return *fields }
		if got := listOf(all, model.Search{Text: text}, same, same); got.Total != want {
			t.Errorf("%q finds %d items, want %d", text, got.Total, want)
		}
	}
}
