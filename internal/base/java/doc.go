// Package java reads the formats that ActiveMQ takes from Java: text files, property files and
// regular expressions. It also writes numbers as Java does.
package java
