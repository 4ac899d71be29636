// Package timing provides waits that a context can cancel, and the timeouts of failure detection.
package timing
