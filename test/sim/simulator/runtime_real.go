//go:build !simulation

package main

import (
	"fmt"
	"os"

	"github.com/quorate/quorate/test/sim/internal/world"
)

var control world.Control

func run(uint64, func()) {
	fmt.Fprintln(os.Stderr, "this program needs the deterministic runtime: use make suite NAME=sim")
	os.Exit(2)
}
