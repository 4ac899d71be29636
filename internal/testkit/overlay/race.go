package overlay

// Race builds Pebble as the product does. With the race detector, Pebble would otherwise check its assertions,
// record a stack trace for each iterator, and need the C linker. make suite NAME=store checks the assertions.
var Race = []Patch{
	{pebble + "internal/buildtags/race_on.go", "Race = true", "Race = false"},
	{pebble + "internal/buildtags/cgo_on.go", "Cgo = true", "Cgo = false"},
	{pebble + "internal/invariants/on.go", "invariants || race", "invariants"},
	{pebble + "internal/invariants/off.go", "!invariants && !race", "!invariants"},
	{pebble + "internal/manual/manual_cgo.go", "package manual", "//go:build ignore\n\npackage manual"},
	{pebble + "internal/manual/manual_nocgo.go", "//go:build !cgo\n", ""},
}

const pebble = "github.com/cockroachdb/pebble/v2:"
