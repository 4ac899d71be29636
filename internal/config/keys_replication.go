package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// setReplicationBind sets the listen address for replication. An ssl:// address enables TLS. A
// plain address from a flag or variable does not disable TLS, so that changing the port cannot turn
// encryption off by accident.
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
		return "TLS stays enabled, as configured in the file", nil
	}
	return "", nil
}

func setCertificateName(t *target, s string) (string, error) {
	name, err := hostName(strings.TrimSpace(s))
	if err == nil && name == "" {
		err = errors.New("expected the host name that the certificates contain")
	}
	if err != nil {
		return "", fmt.Errorf("%q: %w", clip(s), err)
	}
	t.cfg.Store.CertificateName = name
	return "", nil
}
