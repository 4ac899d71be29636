// Package consoles compares port 8161 of Quorate and of real ActiveMQ installations that have their
// stock conf directories. "make suite NAME=consoles" downloads the installations and runs the comparison.
// The stock ports must be free.
package consoles
