package replica

// GoOn is the former name of ContinueAlone.
//
// Deprecated: Use ContinueAlone.
func (n *Node) GoOn() error {
	return n.ContinueAlone()
}
