// Package client_test tests package client as an application uses it, against a broker in memory.
//
// These tests cannot be in the directory of package client. "go mod tidy" follows the imports of a
// package's tests, so every application would get the broker's libraries in its go.sum.
package client_test
