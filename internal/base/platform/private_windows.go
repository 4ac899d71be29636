package platform

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"

	"github.com/Microsoft/go-winio"
	"golang.org/x/sys/windows"
)

// On Windows, a private socket is a named pipe, which has an access control list of its own.
// All users share one namespace of pipes. The pipe therefore has a random name, and a file at the
// socket's path holds pipeMagic, the owner's security identifier, a space, and the random text.
const pipeMagic = "quorate-pipe "

const pipeBuffer = 64 << 10

// readPipeFile returns the name and the owner of the pipe that a file refers to.
func readPipeFile(path string) (name, owner string, err error) {
	f, err := OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		return "", "", err
	}
	defer f.Close()
	var id windows.ByHandleFileInformation
	text, err := io.ReadAll(io.LimitReader(f, 256))
	if err := errors.Join(err, windows.GetFileInformationByHandle(windows.Handle(f.Fd()), &id)); err != nil {
		return "", "", err
	}
	rest, ok := strings.CutPrefix(string(text), pipeMagic)
	if !ok && strings.Trim(rest, "\x00") != "" { // a power cut can leave the file empty or zeroed
		return "", "", syscall.ECONNREFUSED
	}
	owner, random, _ := strings.Cut(rest, " ")
	// The name includes the file's identity, so that a copied directory does not lead to the original's pipe.
	return fmt.Sprintf(`\\.\pipe\quorate-%x-%x-%x-%x`, random, id.VolumeSerialNumber, id.FileIndexHigh, id.FileIndexLow), owner, nil
}

// IsSocket also accepts the file that refers to a pipe.
func IsSocket(path string) bool {
	_, _, err := readPipeFile(path)
	return err == nil || isUnixSocket(path)
}

// ListenPrivate creates a pipe that refuses other users and other machines.
func ListenPrivate(path string) (net.Listener, error) {
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(path, []byte(pipeMagic+user.User.Sid.String()+" "+rand.Text()), 0o600); err != nil {
		return nil, err
	}
	name, owner, err := readPipeFile(path)
	if err != nil {
		return nil, err
	}
	ln, err := winio.ListenPipe(name, &winio.PipeConfig{
		SecurityDescriptor: fmt.Sprintf("O:%sD:P(A;;FA;;;%[1]s)", owner),
		InputBufferSize:    pipeBuffer, OutputBufferSize: pipeBuffer,
	})
	if err != nil {
		return nil, err
	}
	// The listener reserves the name with an instance that it never serves. Wine, unlike Windows,
	// would connect the first client to that instance.
	if h, err := windows.CreateFile(windows.StringToUTF16Ptr(name), windows.GENERIC_READ, 0, nil, windows.OPEN_EXISTING, 0, 0); err == nil {
		_ = windows.CloseHandle(h) // nothing was written
	}
	return ln, nil
}

// DialPrivate checks the pipe's owner, because any user can take the name that a dead process has left.
func DialPrivate(ctx context.Context, path string) (net.Conn, error) {
	if isUnixSocket(path) { // a data directory may hold one in place of the file that names a pipe
		return dialUnix(ctx, path)
	}
	name, want, err := readPipeFile(path)
	if err != nil {
		return nil, err
	}
	conn, err := winio.DialPipeContext(ctx, name)
	if err != nil {
		return nil, err
	}
	security, err := windows.GetSecurityInfo(handleOf(conn), windows.SE_KERNEL_OBJECT, windows.OWNER_SECURITY_INFORMATION)
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	if owner, _, err := security.Owner(); err != nil || owner == nil || owner.String() != want {
		return nil, errors.Join(fmt.Errorf("the pipe belongs to another user: %w", syscall.ECONNREFUSED), err, conn.Close())
	}
	return conn, nil
}

// handleOf returns an invalid handle if conn is not a pipe.
func handleOf(conn net.Conn) windows.Handle {
	if pipe, ok := conn.(interface{ Fd() uintptr }); ok {
		return windows.Handle(pipe.Fd())
	}
	return windows.InvalidHandle
}

// PeerOf returns the process at the other end of a pipe.
func PeerOf(conn net.Conn) (Peer, error) {
	var pid uint32
	err := windows.GetNamedPipeServerProcessId(handleOf(conn), &pid)
	if err == nil && int(pid) == os.Getpid() {
		err = windows.GetNamedPipeClientProcessId(handleOf(conn), &pid)
	}
	return Peer{UID: -1, PID: int(pid)}, err
}
