package overlay

// Race corrects a fault of Go 1.26 that crashes the race detector in tests with virtual time.
//
// The runtime runs all timers of a synctest bubble in one context of the detector, which only one
// thread may use at a time. But a goroutine that receives from an expired timer runs that timer on
// its own thread, so two threads can use the context at once. With these patches, the timers of a
// bubble use the context of the current processor, as all other timers do.
//
// The other patches build Pebble as the product does. With the race detector, it would check its
// assertions, record a stack trace for each iterator, and need the C linker. make test-store checks the assertions.
var Race = []Patch{
	{"go:runtime/time.go", "tsLocal = &bubble.timers\n", "tsLocal = &gp.m.p.ptr().timers\n"},
	{"go:runtime/time.go", "gp.racectx = bubble.timers.raceCtx\n", "gp.racectx = gp.m.p.ptr().timers.raceCtx\n"},
	{pebble + "internal/buildtags/race_on.go", "Race = true", "Race = false"},
	{pebble + "internal/buildtags/cgo_on.go", "Cgo = true", "Cgo = false"},
	{pebble + "internal/invariants/on.go", "invariants || race", "invariants"},
	{pebble + "internal/invariants/off.go", "!invariants && !race", "!invariants"},
	{pebble + "internal/manual/manual_cgo.go", "package manual", "//go:build ignore\n\npackage manual"},
	{pebble + "internal/manual/manual_nocgo.go", "//go:build !cgo\n", ""},
}

const pebble = "github.com/cockroachdb/pebble/v2:"
