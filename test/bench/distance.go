package main

import (
	"fmt"
	"log"
	"time"

	"github.com/quorate/quorate/internal/testkit/hosts"
)

// distant is a cluster whose nodes run in network namespaces. This process relays their packets, and
// delays those between nodes. A TCP proxy would hide the limits of the nodes' socket buffers.
type distant struct {
	quorate
	roundTrip time.Duration
	net       *hosts.Net
}

func (d *distant) Name() string {
	return fmt.Sprintf("%s, round trip of %v", d.quorate.Name(), d.roundTrip)
}

func (d *distant) Start(dir string) (err error) {
	if d.net, err = hosts.Open(3); err != nil {
		return notInstalledError("network namespaces need root and iproute2: " + err.Error())
	}
	// Each pair of nodes is delayed once, and the clients' packets are not delayed.
	for i := range 3 {
		if _, err := d.net.Degrade(i, hosts.Line{Delay: d.roundTrip / 2, With: []int{(i + 1) % 3}}); err != nil {
			return err
		}
	}
	d.hosts = d.net.Hosts
	return d.quorate.Start(dir)
}

func (d *distant) Stop() {
	d.quorate.Stop()
	if d.net != nil {
		if err := d.net.Destroy(); err != nil {
			log.Printf("remove the network namespaces: %v", err)
		}
	}
}
