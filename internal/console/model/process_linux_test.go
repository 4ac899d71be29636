package model

import (
	"testing"

	"github.com/prometheus/procfs"
)

func TestServerOf(t *testing.T) {
	mounts := []*procfs.MountInfo{
		{MountPoint: "/", FSType: "ext4", Source: "/dev/sda1"},
		{MountPoint: "/mnt/a", FSType: "nfs4", Source: "filer:/export/a"},
		{MountPoint: "/mnt/a/local", FSType: "xfs", Source: "/dev/sdb"},
		{MountPoint: "/mnt/b", FSType: "cifs", Source: "//nas/b"},
	}
	for dir, want := range map[string]string{"/var": "", "/mnt/a": "filer", "/mnt/ab": "", "/mnt/a/local/x": "", "/mnt/b/x": "nas"} {
		if got := serverOf(dir, mounts); got != want {
			t.Errorf("%s: got %q, want %q", dir, got, want)
		}
	}
}
