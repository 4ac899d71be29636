package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/security/nodekey"
)

// tlsPrefix starts the address of a connector that requires TLS.
const tlsPrefix = "ssl://"

// clientTLS accepts any certificate, because the benchmark connects only to its own processes.
var clientTLS = &tls.Config{InsecureSkipVerify: true}

// dial connects to an address, with TLS if the address starts with tlsPrefix.
func dial(addr string) (net.Conn, error) {
	if hostPort, ok := strings.CutPrefix(addr, tlsPrefix); ok {
		return tls.Dial("tcp", hostPort, clientTLS)
	}
	return net.Dial("tcp", addr)
}

// uri returns the URI of the protocol's connector at an address, which may start with tlsPrefix.
func (p protocol) uri(addr string) string {
	switch {
	case !strings.HasPrefix(addr, tlsPrefix):
		return string(p) + "://" + addr
	case p == openWire:
		return addr
	}
	return string(p) + "+" + addr
}

// newCertificate returns a new key with a self-signed certificate.
func newCertificate() tls.Certificate { return nodekey.New(nodekey.NewSeed()).Certificate() }

// writeKeyStore writes a new key and its certificate to a PEM file.
func writeKeyStore(path string) error {
	c := newCertificate()
	key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	if err != nil {
		return err
	}
	return os.WriteFile(path, slices.Concat(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate[0]})), 0o600)
}
