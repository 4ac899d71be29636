package replica

import (
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A file that ends with its own CRC-32C, such as a checkpoint's META, has the same overall CRC
// whatever its content. If file fingerprints were CRCs, a slave would keep a stale META from an
// interrupted snapshot transfer together with newer index files, and fail at every start.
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
		sum, err := n.fingerprint("/META")
		if err != nil {
			t.Fatal(err)
		}
		if same, ok := seen[sum]; ok {
			t.Errorf("%q has the same fingerprint as %q", text, same)
		}
		seen[sum] = text
	}
}
