package store

import (
	"errors"
	"testing"
)

func TestDamagedCheckpointIsNoOtherVersion(t *testing.T) {
	if _, err := decodeCheckpointMeta(append([]byte(checkpointTag), make([]byte, checkpointHead)...)); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a file with a zeroed end: %v", err)
	}
}
