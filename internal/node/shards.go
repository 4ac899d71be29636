package node

const (
	// shardStep is the smallest number of shards. The number grows in steps of this size, so that each
	// of the broker's four memory pools serves an equal share of the queues.
	shardStep = 4
	// maxShards limits the read buffers and log batches that all shards hold together, and the number
	// of events that one message for a topic causes.
	maxShards = 16
)

// shardCount returns the number of the broker's shards for the given number of processors.
func shardCount(processors int) int {
	return min(max(processors-processors%shardStep, shardStep), maxShards)
}
