// Package manual tests the documentation.
//
// The reference tests check that the links, commands, flags, make targets and Go files that the
// Markdown files name exist. The other tests run the commands of docs/getting-started.md and
// docs/installation.md, and the example programs, against real nodes. The package also generates
// three pages of docs/reference.
package manual
