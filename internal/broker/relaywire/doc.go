// Package relaywire defines the frames of a relay stream, which connects an edge to the master.
// The DESIGN.md of package edge describes the protocol.
//
// Requests, answers and deliveries are frequent and have their own encodings. All other values are
// CBOR maps with field names, so a field must keep its name. A later version may add fields, frames,
// notices and flags, which earlier versions ignore.
package relaywire
