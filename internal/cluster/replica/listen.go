package replica

import (
	"net"

	"github.com/quorate/quorate/internal/cluster/replica/link"
)

// listen opens the replication port, so that the address is known before Run.
func (n *Node) listen() error {
	bind, err := n.lastPort()
	if err != nil {
		return err
	}
	addr, err := n.listenOn(bind)
	if err != nil && bind != n.cfg.Bind {
		addr, err = n.listenOn(n.cfg.Bind)
	}
	if err != nil {
		return err
	}
	if err := n.keepPort(addr); err != nil {
		return err
	}
	n.address, err = advertised(n.cfg.Advertise, addr)
	return err
}

func (n *Node) listenOn(bind string) (net.Addr, error) {
	n.mesh = link.New(link.Config{
		Self:    n.hello,
		Token:   n.cfg.Token,
		Key:     n.key,
		Papers:  n.papers,
		Network: n.cfg.Network,
		Bind:    bind,
		Handler: (*handler)(n),
		Log:     n.cfg.Logger.With("component", "replica.link"),
		TLS:     n.cfg.TLS, TLSName: n.cfg.TLSName, TLSOptional: n.cfg.TLSOptional,
		QueueBytes: [3]int{link.Append: int(n.cfg.Limits.UnsentBytes)},
	})
	return n.mesh.Listen()
}

// lastPort returns the address to bind. If the configured port is 0, it uses the port of the
// previous run, so that the other nodes find this node at its old address [S9].
func (n *Node) lastPort() (string, error) {
	host, port, err := net.SplitHostPort(n.cfg.Bind)
	if err != nil {
		return "", err
	}
	if port != "0" {
		return n.cfg.Bind, nil
	}
	b, err := n.readMeta(filePort)
	if b == nil || err != nil {
		return n.cfg.Bind, nil // the saved port is only a hint
	}
	return net.JoinHostPort(host, string(b)), nil
}

func (n *Node) keepPort(bound net.Addr) error {
	_, want, err := net.SplitHostPort(n.cfg.Bind)
	if err != nil || want != "0" {
		return err
	}
	_, port, err := net.SplitHostPort(bound.String())
	if err != nil {
		return err
	}
	return n.writeMeta(filePort, []byte(port))
}

// advertised returns the address that peers should dial. want is the configured address. If want
// lacks a host or a port, that part comes from the bound address.
func advertised(want string, bound net.Addr) (string, error) {
	host, port, err := net.SplitHostPort(bound.String())
	if err != nil {
		return "", err
	}
	if want == "" {
		return net.JoinHostPort(host, port), nil
	}
	h, p, err := net.SplitHostPort(want)
	if err != nil {
		return net.JoinHostPort(want, port), nil
	}
	if p != "" && p != "0" {
		port = p
	}
	return net.JoinHostPort(h, port), nil
}
