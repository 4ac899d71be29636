package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// fsyncRate measures the disk without a broker. Three concurrent writers append 1 KiB and sync,
// repeatedly, for one second.
func fsyncRate(dir string) (rate float64, p50 time.Duration, err error) {
	var lat latencies
	const writers = 3
	stop := time.Now().Add(time.Second)
	err = parallel(writers, func(i int) error {
		f, err := os.Create(filepath.Join(dir, fmt.Sprintf("fsync-%d", i)))
		if err != nil {
			return err
		}
		defer os.Remove(f.Name())
		defer f.Close()
		b := make([]byte, 1024)
		var ds []time.Duration
		for time.Now().Before(stop) {
			t := time.Now()
			if _, err := f.Write(b); err != nil {
				return err
			}
			if err := syscall.Fdatasync(int(f.Fd())); err != nil {
				return err
			}
			ds = append(ds, time.Since(t))
		}
		lat.add(ds)
		return nil
	})
	p50, _, _ = lat.quantiles()
	return float64(len(lat.all)) / writers, p50, err
}

// sequentialRate returns the bytes per second that one writer can append to a file and sync. The
// writer syncs after every 16 MiB of incompressible data, and stops after d or 2 GiB.
func sequentialRate(dir string, d time.Duration) (float64, error) {
	f, err := os.Create(filepath.Join(dir, "sequential"))
	if err != nil {
		return 0, err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	block := make([]byte, 16<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(block) // it never fails
	began, written := time.Now(), int64(0)
	for written == 0 || (written < 2<<30 && time.Since(began) < d) {
		if _, err := f.Write(block); err != nil {
			return 0, err
		}
		if err := syscall.Fdatasync(int(f.Fd())); err != nil {
			return 0, err
		}
		written += int64(len(block))
	}
	return float64(written) / time.Since(began).Seconds(), nil
}
