// Package timing provides waits that a context can cancel, the delays between retries, and the
// timeouts of failure detection.
package timing
