package config

import (
	"fmt"
	"slices"

	"github.com/quorate/quorate/internal/base/limits"
)

// memoryField returns the setting that overrides a share of the memory, or nil.
func (c *Config) memoryField(s limits.Share) *int64 {
	return map[limits.Share]*int64{
		limits.MessageMemory:     &c.Usage.Memory,
		limits.BlockMemory:       &c.Store.CacheSize,
		limits.TraceMemory:       &c.Usage.TraceLimit,
		limits.TransactionMemory: &c.Usage.Transaction,
		limits.HandoverMemory:    &c.Usage.Handover,
	}[s]
}

// divideMemory derives the sizes that are not configured from broker.memory.
func (l *loader) divideMemory() {
	cfg := l.target.cfg
	for _, s := range slices.Concat(limits.Buffers, limits.Ceilings) {
		if s.Key != "" && l.precedence(s.Key) == 0 {
			*cfg.memoryField(s) = s.Of(cfg.MemoryLimit)
		}
	}
	if l.precedence("store.generationSize") == 0 {
		cfg.Store.GenerationSize = limits.GenerationLog(cfg.MemoryLimit)
	}
}

// GrantedMemory returns the memory limit of the node's container or service in bytes, or 0.
func (c *Config) GrantedMemory() int64 { return c.granted }

// LargestFrame returns the size in bytes above which the node has no memory for a message.
func (c *Config) LargestFrame() int64 { return limits.LargestFrame(c.MemoryLimit, c.granted) }

// MemoryTable returns lines that show how a node divides broker.memory.
func (c *Config) MemoryTable() []string {
	buffers, sum := c.memoryRows(limits.Buffers)
	ceilings, _ := c.memoryRows(limits.Ceilings)
	return slices.Concat(
		[]string{fmt.Sprintf("broker.memory is %s; buffers and caches take up to %s, plus a few messages of up to %s:",
			formatWholeMB(c.MemoryLimit), formatWholeMB(sum), formatWholeMB(min(c.LargestFrame(), limits.OneMessage.Base)))}, buffers,
		[]string{"clients can take the node beyond broker.memory, because these limits come on top:"}, ceilings)
}

func (c *Config) memoryRows(shares []limits.Share) (rows []string, sum int64) {
	for _, s := range shares {
		size, use := s.Of(c.MemoryLimit), s.Use
		switch {
		case s.Key != "":
			size, use = *c.memoryField(s), use+" ("+s.Key+")"
		case s == limits.ConversionMemory:
			size = limits.Conversion(c.MemoryLimit, c.LargestFrame())
		case s == limits.ObjectMemory:
			size = c.Quotas.WithDefaults(c.MemoryLimit).ObjectBytes
		}
		switch s {
		case limits.TransactionMemory:
			size = limits.OpenTransactions(size, s.Of(c.MemoryLimit))
		case limits.DeliveryMemory:
			size = max(size, c.Usage.Transaction)
		}
		rows, sum = append(rows, fmt.Sprintf("%7d mb  %s", size/mib, use)), sum+size
	}
	return rows, sum
}
