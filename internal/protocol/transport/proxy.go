package transport

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"

	"github.com/pires/go-proxyproto"
)

// A load balancer that uses the PROXY protocol starts each connection with a header that names the
// client. The header comes before TLS. It is read on the connection's own goroutine while the
// connection is half-open, so the login deadline and the limit on half-open connections also apply
// to a slow header.
//
//	version 1: "PROXY TCP4 source destination port port\r\n"
//	version 2: signature (12 bytes), command (1), family (1), length (2), addresses and options (length)
const (
	proxyV1Max   = 107  // maximum size of a version 1 header
	proxyV2Fixed = 16   // size of a version 2 header without addresses and options
	proxyV2Max   = 4096 // maximum size of the addresses and options
)

var errNoProxyHeader = errors.New("the connection does not start with a PROXY header, which is required from addresses in proxyProtocolFrom")

// RemoteAddr returns the address of the client. If a trusted proxy sent a PROXY header, the address
// comes from that header.
func (c *Conn) RemoteAddr() net.Addr {
	if client := c.client.Load(); client != nil {
		return client
	}
	return c.Conn.RemoteAddr()
}

// expectProxy records whether the peer is a trusted proxy. A trusted proxy must send a PROXY
// header. Data from any other peer is never parsed as a header.
func (c *Conn) expectProxy() {
	if trusted := c.server.cfg.Proxies; len(trusted) > 0 && inNetworks(ipOf(c.Conn.RemoteAddr()), trusted) {
		c.proxy = c.Conn
	}
}

func ipOf(a net.Addr) netip.Addr {
	tcp, _ := a.(*net.TCPAddr)
	return tcp.AddrPort().Addr().Unmap().WithZone("")
}

// readProxy reads the header of a trusted proxy, once. It reports whether the connection may continue.
func (c *Conn) readProxy() bool {
	from := c.proxy
	if from == nil {
		return true
	}
	c.proxy = nil
	header, err := readProxyHeader(from)
	if err == nil {
		var client *net.TCPAddr
		if client, err = proxyClient(header); client != nil {
			// A loopback client on a remote proxy's machine must not get the privileges of a local
			// client.
			if !client.IP.IsLoopback() || ipOf(from.RemoteAddr()).IsLoopback() {
				c.client.Store(client)
			}
		}
	}
	if err != nil && len(header) > 0 && !c.rejected.Load() && c.server.ctx.Err() == nil { // a port check sends nothing
		c.Refused(err)
	}
	return err == nil && c.checkAddress()
}

// readProxyHeader returns the bytes of a PROXY header, or the bytes read before an error. It never
// reads past the header, so the connection needs no buffer afterwards.
func readProxyHeader(r io.Reader) (header []byte, err error) {
	read := func(n int) error {
		more := make([]byte, n)
		n, err := io.ReadFull(r, more)
		if header = append(header, more[:n]...); err != nil {
			return fmt.Errorf("the PROXY header is incomplete: %w", err)
		}
		return nil
	}
	for !bytes.Equal(header, proxyproto.SIGV1) && !bytes.Equal(header, proxyproto.SIGV2) {
		if err := read(1); err != nil {
			return header, err
		}
		if !bytes.HasPrefix(proxyproto.SIGV1, header) && !bytes.HasPrefix(proxyproto.SIGV2, header) {
			return header, errNoProxyHeader
		}
	}
	if bytes.Equal(header, proxyproto.SIGV1) {
		for err == nil && header[len(header)-1] != '\n' {
			if len(header) == proxyV1Max {
				return header, fmt.Errorf("the PROXY header is longer than %d bytes", proxyV1Max)
			}
			err = read(1)
		}
		return header, err
	}
	if err := read(proxyV2Fixed - len(header)); err != nil {
		return header, err
	}
	length := int(binary.BigEndian.Uint16(header[proxyV2Fixed-2:]))
	if length > proxyV2Max {
		return header, fmt.Errorf("the PROXY header announces %d bytes: at most %d are allowed", length, proxyV2Max)
	}
	err = read(length)
	return header, err
}

// proxyClient returns the client that a header names. It is nil for the proxy's own connections, such
// as health checks (LOCAL, UNKNOWN), and for clients without a TCP address.
func proxyClient(header []byte) (*net.TCPAddr, error) {
	h, err := proxyproto.Read(bufio.NewReaderSize(bytes.NewReader(header), len(header)))
	if err != nil {
		return nil, fmt.Errorf("the PROXY header is malformed: %w", err)
	}
	if client, ok := h.SourceAddr.(*net.TCPAddr); ok && !h.Command.IsLocal() {
		return client, nil
	}
	return nil, nil
}
