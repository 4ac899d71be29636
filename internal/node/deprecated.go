package node

import "github.com/quorate/quorate/internal/config"

// Heritage is the former name of ActiveMQStore.
//
// Deprecated: Use ActiveMQStore.
func Heritage(names []string) string {
	return ActiveMQStore(names)
}

// MakeRoom is the former name of FreeDiskSpace.
//
// Deprecated: Use FreeDiskSpace.
func MakeRoom(world World, s *config.Store) error { return FreeDiskSpace(world, s) }
