package ledger

import (
	"bytes"
	"os"
	"testing"
)

// TestReasonsAreDocumented checks that docs/reference/reasons.md has a table row for every Reason.
func TestReasonsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/reasons.md")
	if err != nil {
		t.Fatal(err)
	}
	for r := range Reasons() {
		if row := "| `" + r.String() + "` | " + r.Description(); r.String() == "" || !bytes.Contains(page, []byte(row)) {
			t.Errorf("docs/reference/reasons.md has no row %q", row)
		}
	}
}
