package store

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/quorate/quorate/internal/base/limits"
)

// Options configures a Store. A zero field selects the default. No option affects the outcome of an
// applied operation, so nodes may use different options.
type Options struct {
	FS vfs.FS // default vfs.Default

	// Memory is the node's memory limit in bytes. The defaults below are those for 320 MiB or more.
	// The defaults for memory shrink in proportion to a lower limit.
	Memory int64

	// A generation closes when it reaches one of these limits. The next generation fills while the
	// closed one is written. If the next one also becomes full, Apply waits.
	GenerationMemory  int64 // bytes of memory; default 20 MiB
	GenerationLog     int64 // bytes of log entries; default 48 MiB
	GenerationEntries int64 // messages added or removed; default 500,000
	GenerationFreed   int64 // bytes of removed messages that still occupy the index; default 32 MiB, raised to an eighth of the free space
	// Spare returns the reserved space: the number of bytes that compactions leave free for the log
	// and for generations. If Spare is nil, no space is reserved.
	Spare func() int64
	// GenerationBodies is the number of body bytes that a generation copies into memory. The default
	// is 14 MiB, and a negative value means none. Other bodies are read from the log on demand.
	GenerationBodies int64

	// RetainedLog returns the number of bytes of log segments that the store may retain during a
	// burst, instead of copying the bodies in them. If RetainedLog is nil, the limit is 0. The function
	// must not block. The log must be a SegmentLog, and GenerationBodies must be negative.
	RetainedLog func() int64
	// RetainMin is the number of bytes of pending bodies that a generation needs to be retained. The
	// default is 16 MiB. With a negative value, which is meant for tests, every generation with
	// pending bodies counts as part of a burst.
	RetainMin  int64
	RetainTime time.Duration // time after the last burst at which the retained bodies are copied; default 1 minute

	Cache    int64 // size of the index's block cache, from which Pebble subtracts the memtables; default 16 MiB more than those
	MemTable int64 // size of each of the index's two memtables; default 16 MiB
	// OpenTables is the number of idle index files that stay open. The default is 490. The index
	// also keeps open about 20 other files and the files that are being read.
	OpenTables int
	Table      int64 // a queue's bodies in one generation are ingested as separate tables if they total at least this many bytes; default 1 MiB

	MaxBody           int64 // bytes of a body, enforced with ErrTooLarge; default 100 MiB
	MaxTransaction    int64 // bytes of a batch including bodies, enforced with ErrTooLarge; default 256 MiB
	MaxTransactionOps int   // operations in a batch, enforced with ErrTooLarge; default 100,000
	MaxPrepared       int   // operations of all prepared branches, which every node keeps in memory, enforced with ErrTooLarge; default 50,000

	Logger *slog.Logger // if nil, log output is discarded
	// Fatal is called once, on its own goroutine, when the store fails permanently because of a
	// disk error, a corrupt index or a log entry of a later version. No entries are applied
	// afterward. If Fatal is nil, the error is only logged.
	Fatal func(error)

	// Peers returns the other members, reachable or not, from which the store repairs damaged
	// messages. It must not block. If Peers is nil, any damage fails the store.
	Peers func() []Peer
	// Expendable lets a store without peers give up the messages of a missing file, instead of waiting for that file.
	Expendable bool
	// MessageID returns the id under which a lost message with the given header is reported.
	MessageID func(header []byte) string

	noRefill   bool  // holes are left for the next start, which reports the lost messages
	incomplete bool  // the index opens although tables or retained segments are missing
	minGarbage int64 // default minGarbage; tests lower it
	spill      bool  // Spill.throttle limits the unflushed data, and memtable flushes also respect the reserved space
}

// maxUnwritten returns the bytes of pending bodies at which a generation closes. By default that is
// 28 MiB, so that the bodies are still in the log's cache of recent entries when they are written.
func (o *Options) maxUnwritten() int64 {
	cached := limits.LogMemory.Of(o.Memory)
	return max(o.GenerationLog-cached/2, cached*7/10)
}

// maxHeldLog returns the bytes of log entries that a flush may keep in memory.
func (o *Options) maxHeldLog() int { return int(limits.LogMemory.Of(o.Memory) * 4 / 5) }

func (o Options) withDefaults() Options {
	def := func(v *int64, d int64) {
		if *v <= 0 {
			*v = d
		}
	}
	cached, generation := limits.LogMemory.Of(o.Memory), limits.GenerationMemory.Of(o.Memory)/2
	def(&o.GenerationMemory, generation)
	def(&o.GenerationLog, limits.GenerationLog(o.Memory))
	def(&o.GenerationEntries, 500_000)
	def(&o.GenerationFreed, 32<<20)
	o.GenerationBodies = cmp.Or(o.GenerationBodies, generation*7/10)
	o.RetainMin = cmp.Or(o.RetainMin, cached*2/5)
	o.RetainTime = cmp.Or(o.RetainTime, time.Minute)
	if o.RetainedLog == nil {
		o.RetainedLog = func() int64 { return 0 }
	}
	def(&o.MemTable, limits.MemTableMemory.Of(o.Memory)/2)
	def(&o.Cache, limits.BlockMemory.Of(o.Memory)+2*o.MemTable)
	def(&o.minGarbage, minGarbage)
	def(&o.Table, 1<<20)
	def(&o.MaxBody, 100<<20)
	def(&o.MaxTransaction, 256<<20)
	if o.OpenTables <= 0 {
		o.OpenTables = 490
	}
	if o.MaxTransactionOps <= 0 {
		o.MaxTransactionOps = 100_000
	}
	if o.MaxPrepared <= 0 {
		o.MaxPrepared = 50_000
	}
	if o.Spare == nil {
		o.Spare = func() int64 { return 0 }
	}
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.MessageID == nil {
		o.MessageID = messageID
	}
	if o.Fatal == nil {
		o.Fatal = func(error) {}
	}
	return o
}
