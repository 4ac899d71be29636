package nemesis

import "slices"

// All lists every fault.
var All = slices.Concat(processes, networks, disks, clocks, zooKeeperFaults)
