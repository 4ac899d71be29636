package replica

// LogSize returns the size of the log on disk in bytes.
func (n *Node) LogSize() int64 { return n.wal.Size() }
