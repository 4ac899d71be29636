package released

import (
	"bytes"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"filippo.io/age"
)

// identityFile is the private key of the encrypted backup. It protects nothing else.
const identityFile = "identity.txt"

// recordEncryptedBackup makes an encrypted backup with one queue in its checkpoint and one in its
// archived log. The recording has no store.
func recordEncryptedBackup(t *testing.T, release, binary, dir string) {
	//lint:ignore SA1019 such keys must keep working
	identity, recipient := must(age.GenerateX25519Identity())(t), filepath.Join(t.TempDir(), "recipient.txt")
	ok(t, os.MkdirAll(dir, 0o755))
	ok(t, os.WriteFile(filepath.Join(dir, identityFile), []byte(identity.String()+"\n"), 0o600))
	ok(t, os.WriteFile(recipient, []byte(identity.Recipient().String()+"\n"), 0o644))

	n := newNode(t, release, binary)
	n.start(t)
	t.Run("encrypted/"+inIndex, func(t *testing.T) { writeQueue(n.scene(t, inIndex)) })
	n.writeIndex(t)
	n.backUp(t, dir, "--recipient", recipient)
	t.Run("encrypted/"+inLog, func(t *testing.T) { writeQueue(n.scene(t, inLog)) })
	n.backUp(t, dir, "--recipient", recipient, "--log")
	n.stop(t)
	n.saveObservations(t, dir)
}

func checkEncryptedBackup(t *testing.T, r recording) {
	manifests := must(fs.Glob(r.files, "backup/*/BACKUP"))(t)
	if len(manifests) != 1 {
		t.Fatalf("the archive has the manifests %v, want one", manifests)
	}
	var manifest struct{ Format int }
	text := bytes.NewReader(must(fs.ReadFile(r.files, manifests[0]))(t))
	ok(t, json.NewDecoder(text).Decode(&manifest)) // a checksum follows the JSON object
	if manifest.Format != 2 {
		t.Fatalf("the backup has format %d, want 2", manifest.Format)
	}

	keyless, dir := r.emptyNode(t), t.TempDir()
	r.unpack(t, ".", dir)
	keyless.wantRefusal(t, "--identity", "restore", filepath.Join(dir, "backup"), "--config", keyless.Dir+".xml")

	r.restoredNode(t, "--identity", filepath.Join(dir, identityFile)).run(t, func(t *testing.T, n *node) {
		for _, place := range []string{inIndex, inLog} {
			t.Run(place, func(t *testing.T) { checkQueue(n.scene(t, place)) })
		}
	})
}
