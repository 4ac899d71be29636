package node

import (
	"io"
	"slices"
	"testing"

	"github.com/quorate/quorate/internal/cluster/backup"
	"github.com/quorate/quorate/internal/console/api"
)

func TestLatestBackupBelongsToTheCluster(t *testing.T) {
	t.Parallel()
	all := runPeers(t, 3, World{}, nil)
	master, source, absent := all[0], all[1], all[2]
	absent.crash()
	made, err := backup.Stream(t.Context(), source.backups, io.Discard, backup.Options{})
	if err != nil {
		t.Fatal(err)
	}
	knows := func(n *testNode) func() bool {
		return func() bool {
			var b api.Backups
			err := n.admin.Ask(t.Context(), "GET", "/api/v1/backups", nil, &b)
			return err == nil && b.Latest != nil && b.Latest.Time.Equal(made.Time) && b.Latest.Node == source.name
		}
	}
	eventually(t, "the master knows the backup", knows(master))
	var members api.MemberBackups
	if err := source.admin.Ask(t.Context(), "GET", "/api/v1/backups/members", nil, &members); err != nil {
		t.Fatal(err)
	}
	if a := members.Answers; len(a) != 2 || a[0].Node == a[1].Node || !slices.Equal(members.Silent, []string{absent.name}) {
		t.Errorf("got %+v, want the answers of all members but %s", members, absent.name)
	}
	source.crash()
	master.crash()
	master.start()
	eventually(t, "the master knows the backup after a restart", knows(master))
	absent.start()
	eventually(t, "the node that was down knows the backup", knows(absent))
	byRole([]*testNode{master, absent})
}
