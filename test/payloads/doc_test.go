// Package payloads sends random bodies and properties from each protocol to each protocol.
//
// Within one protocol a message must keep its bytes. Across protocols it must follow the rules of the
// consumer's protocol, and no value may disable expiry, selectors, groups or delays.
//
// QUORATE_SEED repeats a run, and QUORATE_EFFORT=k runs k times as many seeds.
package payloads
