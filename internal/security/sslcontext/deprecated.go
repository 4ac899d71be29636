package sslcontext

// Alike is the former name of CheckAsPeer.
//
// Deprecated: Use CheckAsPeer.
func (c *Context) Alike(host string) error {
	return c.CheckAsPeer(host)
}
