package overlay

// Race corrects a fault of Go 1.26 that crashes the race detector in tests with virtual time.
//
// The runtime runs all timers of a synctest bubble in one context of the detector, which only one
// thread may use at a time. But a goroutine that receives from an expired timer runs that timer on
// its own thread, so two threads can use the context at once. With these patches, the timers of a
// bubble use the context of the current processor, as all other timers do.
//
// With the race detector, Pebble would also check its assertions and record a stack trace for each
// iterator. That takes a third of the time of the store's tests. make test-store checks the assertions.
var Race = []Patch{
	{"go:runtime/time.go", "tsLocal = &bubble.timers\n", "tsLocal = &gp.m.p.ptr().timers\n"},
	{"go:runtime/time.go", "gp.racectx = bubble.timers.raceCtx\n", "gp.racectx = gp.m.p.ptr().timers.raceCtx\n"},
	{pebble + "internal/invariants/invariants.go", "Enabled = buildtags.Race || ", "Enabled = "},
	{pebble + "internal/invariants/on.go", "invariants || race", "invariants"},
	{pebble + "internal/invariants/off.go", "!invariants && !race", "!invariants"},
	{pebble + "file_cache.go", "stack := debug.Stack()", "var stack []byte; _ = debug.Stack"},
}

const pebble = "github.com/cockroachdb/pebble/v2:"
