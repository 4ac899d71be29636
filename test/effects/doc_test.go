// Package effects tests that every key of the configuration table has an effect. Each key is
// covered either by a scenario or by a table row in testdata. README.md describes both formats.
package effects
