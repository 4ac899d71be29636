package client_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/client"
	"github.com/quorate/quorate/internal/protocol/openwire"
	"github.com/quorate/quorate/internal/protocol/stomp"
)

// TestSlowLogin answers a login only after a whole round of the client has ended without an answer.
func TestSlowLogin(t *testing.T) {
	h := open(t)
	for _, scheme := range []string{"stomp", "tcp"} {
		for _, password := range []string{"right", "wrong"} {
			asked, overdue := make(chan struct{}, 1), make(chan struct{})
			login := func(user, password, _ string) (string, error) {
				select {
				case asked <- struct{}{}:
				default:
				}
				if <-overdue; password != "right" {
					return "", errors.New("wrong password")
				}
				return user, nil
			}
			address := h.Serve(func(ctx context.Context, c net.Conn) {
				if scheme == "stomp" {
					_ = stomp.Serve(ctx, c, h.Broker, stomp.Options{Login: login})
				} else {
					_ = openwire.Serve(ctx, c, h.Broker, openwire.Options{Login: login})
				}
			})
			answer := sync.OnceFunc(func() { close(overdue) })
			c, err := client.Dial(t.Context(), "failover:("+scheme+"://"+address+")", client.Options{Login: "ann", Passcode: password, DialTimeout: 50 * time.Millisecond,
				Failed: func(error) {
					if len(asked) > 0 {
						answer()
					}
				}})
			answer()
			if err == nil {
				c.Close()
			}
			_, refused := errors.AsType[*client.ServerError](err)
			if password == "right" && err != nil || password == "wrong" && !(refused && strings.Contains(err.Error(), "password is invalid")) {
				t.Errorf("%s with the %s password: Dial returns %v", scheme, password, err)
			}
		}
	}
}
