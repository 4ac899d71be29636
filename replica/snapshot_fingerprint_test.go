package replica

import (
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A file that ends in its own CRC-32C, as META of a checkpoint does, has the same
// one whatever it says. A slave that had META of a transfer that broke off then
// kept it, put it beside a newer index, and failed at each start from there on.
func TestFilesThatEndInTheirChecksum(t *testing.T) {
	n := &Node{fs: vfs.NewMem()}
	seen := map[fingerprint]string{}
	for _, text := range []string{"state at 3711", "state at 6582"} {
		f, err := n.fs.Create("/META", diskCategory)
		if err != nil {
			t.Fatal(err)
		}
		b := binary.LittleEndian.AppendUint32([]byte(text), crc32.Checksum([]byte(text), castagnoli))
		if _, err := f.Write(b); err != nil {
			t.Fatal(err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		sum, err := n.fingerprint("/META", "META")
		if err != nil {
			t.Fatal(err)
		}
		if same, ok := seen[sum]; ok {
			t.Errorf("%q passes for %q", text, same)
		}
		seen[sum] = text
	}
}
