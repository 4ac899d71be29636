package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/quorate/quorate/internal/base/platform"
)

// nearestExisting returns path or its closest parent that this process can see. The info is nil if there is none.
func nearestExisting(path string) (string, fs.FileInfo) {
	for {
		info, err := os.Stat(path)
		if err == nil || filepath.Dir(path) == path {
			return path, info
		}
		path = filepath.Dir(path)
	}
}

// ownerOf returns the user id of the owner of path or, if that is missing, of its closest parent.
// It returns -1 if the system has no user ids.
func ownerOf(path string) int {
	if _, info := nearestExisting(path); info != nil {
		if uid, _, ok := platform.Owner(info); ok {
			return uid
		}
	}
	return -1
}

// explainPermission returns the cause and the remedy if err denies the user uid access to a file
// of another user. Otherwise it returns "".
func explainPermission(err error, uid int, container bool) string {
	var path string
	if e, ok := errors.AsType[*fs.PathError](err); ok && errors.Is(e, fs.ErrPermission) {
		path = e.Path
	} else if e, ok := errors.AsType[*os.LinkError](err); ok && errors.Is(e, fs.ErrPermission) {
		path = e.New
	} else {
		return ""
	}
	path, info := nearestExisting(path)
	owner := ownerOf(path)
	if info == nil || owner < 0 || owner == uid {
		return ""
	}
	cause := fmt.Sprintf("this process runs as uid %d, but %s belongs to uid %d and has the mode %04o", uid, path, owner, info.Mode().Perm())
	switch {
	case container && path == "/":
		return cause + "\nuse a path in a volume, such as /data"
	case container:
		return fmt.Sprintf("%s\nrun 'chown -R %d' on the mounted volume or file, or start the container with '--user %d'; in Kubernetes, set fsGroup", cause, uid, owner)
	}
	return fmt.Sprintf("%s\nrun the command as the node's user, who must own the data directory and the store (chown -R) and be able to read the configuration", cause)
}
