// Package beside gives the same frames and configuration files to a real ActiveMQ and to Quorate,
// and compares the results. Each difference must have a row in docs/reference/activemq.md. "make
// suite NAME=activemq" and "make suite NAME=routing" run the comparisons.
package beside
