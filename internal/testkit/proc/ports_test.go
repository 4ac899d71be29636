package proc

import (
	"fmt"
	"net"
	"testing"
)

func TestPorts(t *testing.T) {
	seen := map[int]bool{}
	for range 3 {
		list, err := Ports(blockSize / 2)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range list {
			if seen[p] || p < firstPort || p >= 32768 {
				t.Errorf("port %d is a duplicate or out of range", p)
			}
			seen[p] = true
		}
	}
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", ports.next))
	if err != nil {
		t.Skip(err) // another process uses the port, so Ports would skip it anyway
	}
	defer l.Close()
	taken := ports.next
	if list, err := Ports(1); err != nil || list[0] == taken {
		t.Errorf("Ports(1) = %v while port %d is in use; error: %v", list, taken, err)
	}
}
