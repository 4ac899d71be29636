package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// setLinkBind reads where links are accepted. ssl:// encrypts them, and an address from outside the
// file leaves that as it is: nobody loses TLS by moving a port.
func setReplicationBind(t *target, s string) (string, error) {
	s = strings.TrimSpace(s)
	scheme, rest, _ := strings.Cut(s, "://")
	secure := slices.Contains([]string{"ssl", "tls", "nio+ssl"}, strings.ToLower(scheme))
	if secure {
		s = "tcp://" + rest
	}
	address, err := hostPort(s, "61619")
	if err != nil {
		return "", err
	}
	kept := t.cfg.Store.TLS && !secure
	t.cfg.Store.Bind, t.cfg.Store.TLS = address, t.cfg.Store.TLS || secure
	if kept {
		return "with TLS, as the file has it", nil
	}
	return "", nil
}

func setCertificateName(t *target, s string) (string, error) {
	name, err := hostName(strings.TrimSpace(s))
	if err == nil && name == "" {
		err = errors.New("want the name of a host, as the certificates have it")
	}
	if err != nil {
		return "", fmt.Errorf("%q: %w", clip(s), err)
	}
	t.cfg.Store.CertificateName = name
	return "", nil
}
