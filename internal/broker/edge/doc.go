// Package edge holds client connections on any node, and relays their requests to the master. The
// connections survive a change of master. DESIGN.md describes the protocol.
package edge
