package platform

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/windows"
)

func TestPipeBelongsToOneUser(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	conn := connectPrivately(t, path)
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		t.Fatal(err)
	}
	me := user.User.Sid.String()
	security, err := windows.GetSecurityInfo(handleOf(conn), windows.SE_KERNEL_OBJECT, windows.DACL_SECURITY_INFORMATION)
	if err != nil {
		t.Fatal(err)
	}
	if _, entries, _ := strings.Cut(security.String(), "("); entries != "A;;FA;;;"+me+")" {
		t.Errorf("the access control list is %s, want only %s", security, me)
	}

	text, err := os.ReadFile(path)
	foreign := strings.Replace(string(text), me, "S-1-5-21-1-2-3-4", 1)
	if err := errors.Join(err, os.WriteFile(path+".copy", text, 0o600), os.WriteFile(path, []byte(foreign), 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, err := DialPrivate(t.Context(), path+".copy"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a copy of the file: %v", err)
	}
	if _, err := DialPrivate(t.Context(), path); !Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a pipe with an unexpected owner: %v", err)
	}
}
