package cli

import (
	"errors"
	"os"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/text/encoding/unicode"

	"github.com/quorate/quorate/internal/testkit/lone"
)

func TestEncryptedBackups(t *testing.T) {
	disk, dir := vfs.NewMem(), t.TempDir()
	h := lone.Start(t, disk)
	h.Send(205)
	h.Stop()
	//lint:ignore SA1019 such keys must keep working
	key, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	public := key.Recipient().String()
	windows, encodeErr := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().Bytes([]byte("# orders\r\n" + key.String() + " \r\n"))
	_, err = vfs.Clone(disk, vfs.Default, lone.Dir, dir+"/store")
	if err = errors.Join(err, encodeErr, os.WriteFile(dir+"/key", windows, 0o600), os.WriteFile(dir+"/public", []byte(public), 0o600)); err != nil {
		t.Fatal(err)
	}
	archive, errs, code := quorate(t, "backup", "-", "--store", dir+"/store", "--recipient", public)
	if err := os.WriteFile(dir+"/archive", []byte(archive), 0o600); err != nil || code != 0 {
		t.Fatal(err, errs)
	}
	for _, c := range []struct {
		command, want string
		ok            bool
	}{
		{"backup @/backups --store @/store --recipient @/key", "starts with age1", false},
		{"backup @/backups --store @/store --recipient " + key.String(), "starts with age1", false},
		{"backup @/backups --store @/store --recipient @/public", "encrypted", true},
		{"backup @/backups --store @/store --log --recipient " + public, "now extends", true},
		{"backup check @/backups", "intact", true},
		{"backup check @/backups --digest --identity @/key", "at entry", true},
		{"restore @/backups --store @/a", public, false},
		{"restore @/backups --store @/a --identity @/public", "line 1", false},
		{"restore @/backups --store @/a --identity @/key", "it has 205 messages", true},
		{"restore @/archive --store @/b", "--identity", false},
		{"restore @/archive --store @/b --identity @/key", "it has 205 messages", true},
	} {
		args := strings.Fields(c.command)
		for i := range args {
			args[i] = strings.Replace(args[i], "@", dir, 1)
		}
		out, errs, code := quorate(t, args...)
		if (code == 0) != c.ok || !strings.Contains(out+errs, c.want) || strings.Contains(errs, key.String()) {
			t.Errorf("%s: exit code %d, want %q: %s%s", c.command, code, c.want, out, errs)
		}
	}
}
