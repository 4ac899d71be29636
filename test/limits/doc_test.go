// Package limits measures a real node at and below its limits: how fast it refuses input beyond a limit,
// and how its processor time and memory grow with the input. `make suite NAME=limits` runs the measurements.
package limits
