// Package effects tests that every key of the configuration table has an effect. Each key is
// named by a scenario or by a row in testdata. README.md describes both formats.
package effects
