package nemesis

import "slices"

// All is every fault there is.
var All = slices.Concat(processes, networks, disks, clocks, zooKeeperFaults)
