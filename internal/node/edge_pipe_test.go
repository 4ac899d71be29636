package node

import (
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestLocalPipeOutlastsSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := localPipe()
		defer near.Close()
		defer far.Close()
		for _, c := range []net.Conn{near, far} {
			began := time.Now()
			if err := c.SetReadDeadline(began.Add(time.Second)); err != nil {
				t.Fatal(err)
			}
			time.AfterFunc(time.Hour, func() { _ = c.SetReadDeadline(time.Unix(1, 0)) }) // fails only after Close
			if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != time.Hour {
				t.Errorf("the read has ended after %v with %v", time.Since(began), err)
			}
		}
	})
}
