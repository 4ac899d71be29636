package backup

// CameOutOf is the former name of DescendsFrom.
//
// Deprecated: Use DescendsFrom.
func CameOutOf(cluster, former string) bool {
	return DescendsFrom(cluster, former)
}
