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
	for _, s := range slices.Concat(limits.Buffers, limits.Sizes) {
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

// ClientMemory returns the size in bytes of the node's budget for whatever grows with its clients.
func (c *Config) ClientMemory() int64 {
	return limits.ClientMemory(c.MemoryLimit, c.granted) + c.Quotas.ExtraMemory(c.MemoryLimit, c.Usage.Transaction)
}

// MemoryTable returns lines that show how a node divides its memory.
func (c *Config) MemoryTable() []string {
	buffers, sum := c.memoryRows(limits.Buffers)
	reserves, _ := c.memoryRows(limits.Reserves)
	sizes, _ := c.memoryRows(limits.Sizes)
	return slices.Concat(
		[]string{
			fmt.Sprintf("broker.memory is %s; all clients share one sum:", formatWholeMB(c.MemoryLimit)),
			memoryRow(c.ClientMemory(), "connections, destinations, subscriptions, requests, deliveries, transactions and management"),
			fmt.Sprintf("buffers take up to %s, plus a few messages of up to %s:", formatWholeMB(sum), formatWholeMB(min(c.LargestFrame(), limits.OneMessage.Base))),
		}, buffers,
		[]string{"the node's own work can take:"}, reserves,
		[]string{"one piece of work can have:"}, sizes)
}

func memoryRow(size int64, use string) string { return fmt.Sprintf("%7d mb  %s", size/mib, use) }

func (c *Config) memoryRows(shares []limits.Share) (rows []string, sum int64) {
	for _, s := range shares {
		size, use := s.Of(c.MemoryLimit), s.Use
		switch {
		case s.Key != "":
			size, use = *c.memoryField(s), use+" ("+s.Key+")"
		case s == limits.ConversionMemory:
			size = limits.Conversion(c.MemoryLimit, c.LargestFrame())
		}
		rows, sum = append(rows, memoryRow(size, use)), sum+size
	}
	return rows, sum
}
